package jobs

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func TestApplyToEach_StopsOnlyForASignalOrAnOutage(t *testing.T) {
	limit := bulkConcurrency(new(cli.Invocation))
	total := 4 * limit
	for _, test := range []struct {
		err         error
		signalAfter time.Duration
		want        int
	}{
		{nil, time.Hour, total}, // takes longer than --timeout
		{lease.ErrDenied, time.Hour, total},
		{lease.ErrUnavailable, time.Hour, 2*limit - 1},
		{nil, time.Millisecond, limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), test.signalAfter)
			defer cancel()
			c := &cli.Invocation{Streams: cli.Streams{Out: io.Discard, Err: io.Discard}, Timeout: 2 * time.Second}
			b := bulkChange{apply: func(ctx context.Context, _ cli.Store, _ jobs.Status) (int, error) {
				time.Sleep(time.Second)
				if ctx.Err() != nil {
					t.Error("a change was cut off")
				}
				return 1, test.err
			}}
			results := applyToEach(ctx, c, nil, b, make([]jobs.Status, total))
			err := showBulkResults(c, b, results, total, "")
			if len(results) != test.want || (test.want < total && !strings.Contains(fmt.Sprint(err), fmt.Sprint("not tried for ", total-test.want))) {
				t.Errorf("%+v: got %d results and the error %v", test, len(results), err)
			}
		})
	}
}
