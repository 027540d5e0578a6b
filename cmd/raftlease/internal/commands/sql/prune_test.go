package sql

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/base/wait"
)

// slowPruner is a table whose steps each take stepTime, and find one old row among ten.
type slowPruner struct {
	steps    int
	stepTime time.Duration
}

func (s slowPruner) Prune(ctx context.Context, _ time.Duration, report func(rowdata.Progress)) (rowdata.Progress, error) {
	return s.runPass(ctx, 1, report)
}

func (s slowPruner) CountOld(ctx context.Context, _ time.Duration, report func(rowdata.Progress)) (rowdata.Progress, error) {
	return s.runPass(ctx, 0, report)
}

func (s slowPruner) runPass(ctx context.Context, deletedPerStep int64, report func(rowdata.Progress)) (p rowdata.Progress, err error) {
	for range s.steps {
		if !wait.Sleep(ctx, s.stepTime) {
			return p, context.Cause(ctx)
		}
		p = rowdata.Progress{Read: p.Read + 10, Old: p.Old + 1, Deleted: p.Deleted + deletedPerStep}
		report(p)
	}
	return p, nil
}

// Only a long pass prints its progress, and --timeout limits a step but not the pass.
func TestPruneTable_ProgressAndTimeout(t *testing.T) {
	for name, tc := range map[string]struct {
		table           slowPruner
		dryRun, wantErr bool
		wantFirstLine   string
	}{
		"short":           {table: slowPruner{3, time.Millisecond}},
		"long":            {table: slowPruner{60, time.Second}, wantFirstLine: "raftlease: deleted 2 of 20 rows so far (older than 1 hour)"},
		"long dry run":    {table: slowPruner{60, time.Second}, dryRun: true, wantFirstLine: "raftlease: would delete 2 of 20 rows so far (older than 1 hour)"},
		"stalled dry run": {table: slowPruner{1, time.Minute}, dryRun: true, wantErr: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var stderr strings.Builder
			c := cli.New(cli.Streams{Out: io.Discard, Err: &stderr}, nil)
			c.Timeout = cli.DefaultTimeout
			err := pruneTable(t.Context(), c, tc.table, pruneOptions{age: time.Hour, dryRun: tc.dryRun})
			if first, _, _ := strings.Cut(stderr.String(), "\n"); first != tc.wantFirstLine || (err != nil) != tc.wantErr {
				t.Errorf("%s: got %q and the error %v, want %q", name, first, err, tc.wantFirstLine)
			}
		})
	}
}
