package jobs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/jobs"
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

// This is a copy of a database for staging, which was made while a run was in progress and a trigger waited.
func TestJobs_CommandsTellTheTruthAboutAnUnrecordedCrash(t *testing.T) {
	for cancel, want := range map[string]string{
		"cancel billing":       "has crashed, and gets no further attempt. Canceled the waiting runs.",
		"cancel --prefix bill": "Canceled the current or waiting runs of 1 of 1",
	} {
		inVirtualCluster(t, func(t *testing.T, c *virtualCluster) {
			c.open("a", raftlease.Alone())
			job := &scriptedJob{virtualCluster: c, name: "billing", expression: "5 * * * *"}
			job.start("work")
			time.Sleep(6 * time.Minute)
			wantJobsOutput(t, "trigger billing")
			job.crash()
			time.Sleep(2 * time.Minute)
			wantJobsOutput(t, "pause --prefix bill")

			for _, verb := range []string{"dismiss", "rerun"} {
				clitest.RunJobs(t, nil, verb, "billing").Want(t, cli.ExitUsage, "has crashed")
				clitest.RunJobs(t, nil, verb, "billing", "00:05").Want(t, cli.ExitUsage, "has crashed")
				wantJobsOutput(t, verb+" --prefix bill --unfinished", "Nothing was changed", "leaves out 1 time whose run has crashed")
			}
			wantJobsOutput(t, "dismiss billing --through now", "Nothing was changed. That leaves out 1 time whose run has crashed")

			wantJobsOutput(t, cancel, want)
			wantJobsOutput(t, "cancel billing", `gets no further attempt. "raftlease jobs show"`)
			c.network.SetLink(job.name, virtualHost, memnet.Link{})
			c.network.SetLink(virtualHost, job.name, memnet.Link{})
			job.start("fail")
			defer job.stop()
			time.Sleep(5 * time.Minute)
			wantJobsOutput(t, "dismiss billing", "Dismissed the time", "00:05:00")
			if status, err := jobs.Get(t.Context(), c.node, "billing"); err != nil || status.Triggered || status.Counts != (jobs.Counts{Crashed: 1}) {
				t.Errorf("got %+v, %v; want no run after the crash", status, err)
			}
		})
	}
}
