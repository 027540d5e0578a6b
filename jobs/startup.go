package jobs

import "context"

// runStartup runs a start-up task until it has succeeded. It then follows the record until ctx ends, because this replica
// may outlive a later version that fails.
func (j *job) runStartup(ctx context.Context) {
	newPlanner(j).run(ctx)
	if ctx.Err() != nil {
		return
	}
	close(j.succeeded)
	for ctx.Err() == nil {
		record, err := j.readRecord(ctx) // a task that is forgotten now is not registered again
		if err != nil {
			return
		}
		j.observeRival(ctx, record)
		for j.idle(ctx, maxIdleTime) {
		}
	}
}
