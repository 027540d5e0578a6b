package jobs_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// A trigger stands in for an outage at the last shard.
func TestForget_ThatFailsHalfwaySaysSo(t *testing.T) {
	t.Parallel()
	storeFlags := clitest.SQLiteFlags(t)
	runner := jobs.New(clitest.OpenStore(t, storeFlags), jobs.Config{TTL: time.Hour, Require: lease.Eventual})
	ctx, stop := context.WithTimeout(t.Context(), clitest.HangTimeout)
	defer stop()
	runner.Shards("events", 2, func(ctx context.Context, run *jobs.Run) error {
		err := run.Checkpoint(ctx, []byte("offset"))
		<-ctx.Done()
		return err
	})
	stopped := make(chan error, 1)
	go func() { stopped <- runner.Run(ctx) }()
	countCheckpoints := func() int {
		return strings.Count(clitest.Run(t, nil, append([]string{"ls", "events/shard/"}, storeFlags...)...).Out, "6 bytes")
	}
	clitest.WaitUntil(t, "both shards have a checkpoint", func() bool { return countCheckpoints() == 2 })
	stop()
	db, err := sql.Open("sqlite", strings.TrimPrefix(storeFlags[1], "sqlite:"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	if _, err := db.Exec(`CREATE TRIGGER outage BEFORE UPDATE ON raftlease WHEN old.name = 'events/shard/1' BEGIN SELECT raise(ABORT, 'outage'); END`); err != nil {
		t.Fatal(err)
	}

	got := clitest.RunJobs(t, storeFlags, "forget", "events", "-o", "json").Want(t, cli.ExitOutcomeUnknown, "Repeat the command")
	if !strings.Contains(got.Out, `"unknown_outcome"`) || !strings.Contains(got.Out, "already deleted") || countCheckpoints() != 1 {
		t.Errorf("%d of 2 checkpoints are left, and the JSON is %s", countCheckpoints(), got.Out)
	}
	if _, err := db.Exec(`DROP TRIGGER outage`); err != nil {
		t.Fatal(err)
	}
	clitest.RunJobs(t, storeFlags, "forget", "events").Want(t, cli.ExitOK)
	if left := countCheckpoints(); left != 0 {
		t.Errorf("the repeated command left %d checkpoints", left)
	}
}
