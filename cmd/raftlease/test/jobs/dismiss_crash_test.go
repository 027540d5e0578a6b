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

		for _, form := range []string{"billing --through now", "billing --unfinished", "--prefix bill --through now"} {
			for output, count := range map[string]string{"table": " 1 ", "json": `"times": 1`} {
				args := strings.Fields("jobs dismiss --dry-run -o " + output + " " + form)
				got := strings.Join(strings.Fields(clitest.Run(t, nil, args...).Want(t, cli.ExitOK).Out), " ")
				if !strings.Contains(got, count) || strings.Contains(got, "00:10:00") {
					t.Errorf("%s: want one time, and not the crashed run of 00:10: %s", args, got)
				}
			}
		}
	})
}
