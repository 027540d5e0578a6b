package jobs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// A crash cannot be dismissed until a replica has recorded it, so the command must not say that it covers that period.
func TestJobs_DismissClaimsNoUnrecordedCrash(t *testing.T) {
	inVirtualCluster(t, func(t *testing.T, c *virtualCluster) {
		c.open("a", raftlease.Alone())
		job := &scriptedJob{virtualCluster: c, name: "billing", expression: "5,10 * * * *"}
		job.start("fail")
		time.Sleep(7 * time.Minute)
		job.set("work")
		time.Sleep(5 * time.Minute)
		job.crash()
		time.Sleep(2 * time.Minute)

		out := clitest.Run(t, nil, "jobs", "dismiss", "billing", "--through", "now").Want(t, cli.ExitOK).Out
		if got := strings.Join(strings.Fields(out), " "); !strings.Contains(got, "for 1 time") || strings.Contains(got, "That covers") {
			t.Errorf("the command claims more than the time that failed: %s", got)
		}
	})
}
