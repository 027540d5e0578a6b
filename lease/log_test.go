package lease_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// The caller of Run gets the error, and knows whether it is routine. Spread discards the errors of its function, so only its log has them.
func TestJob_AnErrorThatRunReturnsIsNotLoggedAsOne(t *testing.T) {
	for name, level := range map[string]string{"Run": "INFO", "RunAll": "INFO", "Spread": "ERROR"} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				ctx, cancel := context.WithTimeout(bg, time.Minute)
				defer cancel()
				var log strings.Builder
				_ = jobFunctionsByName[name](ctx, s, lease.Job{Name: "x", Logger: slog.New(slog.NewTextHandler(&log, nil))}, alwaysFails)
				if !strings.Contains(log.String(), "level="+level+` msg="job failed"`) {
					t.Errorf("the log lacks the failure at the level %s:\n%s", level, &log)
				}
			})
		})
	}
}
