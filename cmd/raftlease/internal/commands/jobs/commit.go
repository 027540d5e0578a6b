package jobs

import (
	"context"
	"fmt"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/internal/jobstate/cronexpr"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobrules"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/lease"
)

// commitRule applies a rule that package jobs does not export to the record of the named job, atomically. A condition on the
// listed status would not do, because a replica or a colleague can change the job between the list and the write.
func commitRule(ctx context.Context, backend cli.Store, verb, name string, rule func(*jobrules.Change) error) error {
	record, err := jobstore.Read(ctx, backend, name)
	if err == nil && record.Kind == "" {
		err = lease.ErrNotFound
	}
	if err == nil {
		operator, writer := jobrules.Replica{Parse: cronexpr.OfRange}, jobstore.Writer{Store: backend, Name: name, TTL: record.TTL(), Optimistic: true}
		err = jobstore.AwaitOtherWriters(ctx, func() error {
			_, err := writer.Commit(ctx, func(r *jobrecord.Record) error {
				if r.Kind == "" {
					return lease.ErrNotFound
				}
				return rule(operator.Begin(r, jobrecord.Now(ctx)))
			})
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("%s job %q: %w", verb, name, err)
	}
	return nil
}
