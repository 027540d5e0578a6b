package sqltest

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/sqlstore"
)

// startMailJobs runs a cron job and a loop on s until the returned function is called. Each run sends its job's name to ran.
func startMailJobs(t *testing.T, s *sqlstore.Store, ran chan<- string) (stop func()) {
	send := func(name string) func(context.Context, *jobs.Run) error {
		return func(ctx context.Context, _ *jobs.Run) error {
			select {
			case ran <- name:
			case <-ctx.Done():
			}
			return nil
		}
	}
	r := jobs.New(s, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
	r.Cron("digest", "@every 1s", send("digest"), jobs.Options{})
	r.Loop("queue", send("queue"), jobs.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func awaitBothMailJobs(t *testing.T, ran <-chan string) {
	t.Helper()
	timeout := time.After(time.Minute)
	for seen := map[string]bool{}; len(seen) < 2; {
		select {
		case name := <-ran:
			seen[name] = true
		case <-timeout:
			t.Fatalf("only these jobs have run: %v", seen)
		}
	}
}

// A copy runs none of production's jobs until they are resumed, not even a trigger that was waiting.
func TestImport_CopyPausesTheJobs(t *testing.T) {
	production, staging, ran := openSQLite(t).newStore(t), openSQLite(t).newStore(t), make(chan string)
	stop := startMailJobs(t, production, ran)
	awaitBothMailJobs(t, ran)
	stop()
	must(t, jobs.Trigger(bg, production, "digest"))

	contents := export(t, production)
	contents.Copy = true
	must(t, staging.Import(bg, contents, time.Millisecond))
	defer startMailJobs(t, staging, ran)()
	select {
	case name := <-ran:
		t.Fatalf("the copy has run %s", name)
	case <-time.After(2500 * time.Millisecond): // two scheduled times
	}
	must(t, jobs.Resume(bg, staging, "digest"))
	must(t, jobs.Resume(bg, staging, "queue"))
	awaitBothMailJobs(t, ran)
}
