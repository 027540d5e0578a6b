package jobs

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// stuckWarningInterval is the least time between two warnings about a runLimit.
const stuckWarningInterval = 15 * time.Minute

// runLimit enforces Config.MaxRuns. A nil runLimit admits every run.
type runLimit struct {
	gate *gate

	mu      sync.Mutex
	holders map[string]bool // the jobs that have a permit
	ended   int             // the number of permits that were given back
}

func newRunLimit(maxRuns int) *runLimit {
	if maxRuns <= 0 {
		return nil
	}
	return &runLimit{gate: newGate(maxRuns), holders: map[string]bool{}}
}

// enter is gate.enter for a run of the named job.
func (l *runLimit) enter(ctx context.Context, name string, since time.Time, wake <-chan struct{}) (leave func()) {
	if l == nil {
		return func() {}
	}
	leaveGate := l.gate.enter(ctx, since, wake)
	if leaveGate == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holders[name] = true
	return func() {
		l.mu.Lock()
		delete(l.holders, name)
		l.ended++
		l.mu.Unlock()
		leaveGate()
	}
}

// warnWhileStuck logs the jobs that have all permits if none of them has ended for so long that a waiting job is overdue. The
// status of that job cannot show the cause. It returns when ctx ends.
func (l *runLimit) warnWhileStuck(ctx context.Context, logger *slog.Logger) {
	var warnedAt time.Time
	waitedAt := -1 // the value of l.ended at the last check, if a job was waiting then
	for l != nil && wait.Sleep(ctx, jobrecord.OverdueAfter) {
		waiting := l.gate.countWaiters()
		l.mu.Lock()
		ended, running := l.ended, slices.Sorted(maps.Keys(l.holders))
		l.mu.Unlock()
		if waiting == 0 {
			ended = -1
		} else if ended == waitedAt && time.Since(warnedAt) >= stuckWarningInterval {
			warnedAt = time.Now()
			logger.Warn("jobs wait because long or hung runs take all of MaxRuns", "waiting", waiting, "running", strings.Join(running, ", "),
				"hint", `end a run with "raftlease jobs cancel", and restart this replica if it ignores that; set Options.Timeout, or raise Config.MaxRuns`)
		}
		waitedAt = ended
	}
}
