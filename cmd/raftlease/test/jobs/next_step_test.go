package jobs_test

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

func TestJobs_SaysWhatAPauseHasSkipped(t *testing.T) {
	withTenant(t, "@yearly", billAtOnce, func(t *testing.T, tenant tenant) {
		if err := tenant.SetCron("report", "*/10 * * * *", billAtOnce); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		wantJobsOutput(t, "pause report", "Paused")
		time.Sleep(10 * time.Minute)
		wantJobsOutput(t, "resume report", "The pause has skipped times of 1 job", "raftlease jobs dismiss")
		wantJobsOutput(t, "trigger report", "00:10:00 UTC still needs a rerun")
		time.Sleep(time.Minute)
		wantJobsOutput(t, "show report", "State: skipped", "a trigger does not replace")
		time.Sleep(10 * time.Minute)
		wantJobsOutput(t, "list", "idle, 1 unfinished")
		wantJobsOutput(t, "list --state unfinished", "report idle, 1 unfinished")
		wantJobsOutput(t, "pause report", "Paused")
		time.Sleep(time.Minute)
		wantJobsOutput(t, "resume report -o json", `Resumed job \"report\"."`)
	})
}

// hourlyJob is the job bill/a in the minutes after its first success, at 10:00.
type hourlyJob struct {
	*testing.T
	cluster *virtualCluster
	fails   atomic.Bool
	stop    func()
}

func withHourlyJob(t *testing.T, test func(*hourlyJob)) {
	inVirtualCluster(t, func(t *testing.T, c *virtualCluster) {
		c.open("a", raftlease.Alone())
		j := &hourlyJob{T: t, cluster: c}
		j.start()
		defer func() { j.stop() }()
		time.Sleep(time.Hour + 1234*time.Millisecond)
		test(j)
	})
}

func (j *hourlyJob) start() {
	j.stop = startHourlyJob(j.T, j.cluster, jobs.Options{}, func(context.Context, *jobs.Run) error {
		if j.fails.Load() {
			return errors.New("the provider is down")
		}
		return nil
	})
}

// do runs the jobs commands in order.
func (j *hourlyJob) do(lines ...string) {
	j.Helper()
	for _, line := range lines {
		wantJobsOutput(j.T, line)
	}
}

// restoreAfter stops the replica for d, and then gives the record the mark that a restore leaves.
func (j *hourlyJob) restoreAfter(d time.Duration, meanwhile ...string) {
	j.stop()
	j.do(meanwhile...)
	time.Sleep(d)
	record, err := j.cluster.node.Get(j.Context(), "bill/a"+jobrecord.Suffix)
	if err != nil {
		j.Fatal(err)
	}
	j.restore(record.Data)
	j.start()
}

// restore writes the job's record as the restore of a backup with that data does.
func (j *hourlyJob) restore(data []byte) {
	ctx, node, name := j.Context(), j.cluster.node, "bill/a"+jobrecord.Suffix
	g, errAcquire := node.Acquire(ctx, name, "test", time.Minute)
	errPut := node.Put(ctx, g, jobrecord.RestoreMode{}.Apply(name, data, time.Now()))
	if err := errors.Join(errAcquire, errPut, node.Release(ctx, g)); err != nil {
		j.Fatal(err)
	}
}

// Each case leaves one problem. "jobs show" must name a time for which both advised commands end it.
func TestJobs_TheNextStepEndsEachProblem(t *testing.T) {
	advice := regexp.MustCompile(`Next step: "raftlease jobs rerun".*"raftlease jobs dismiss",? with the time (\S+ \S+ JST)`)
	for name, cause := range map[string]func(*hourlyJob){
		"a failed time":    func(*hourlyJob) { time.Sleep(time.Hour) },
		"a failed trigger": func(j *hourlyJob) { j.do("trigger bill/a") },
		"a failed rerun":   func(j *hourlyJob) { j.do("rerun bill/a 10:00") },
		"a pause": func(j *hourlyJob) {
			j.do("pause bill/a")
			time.Sleep(time.Hour)
			j.do("resume bill/a")
		},
		"a failed rerun of an older time": func(j *hourlyJob) {
			time.Sleep(2 * time.Hour)
			j.fails.Store(false)
			time.Sleep(time.Hour)
			j.fails.Store(true)
			j.do("rerun bill/a 11:00")
		},
		"a restore":              func(j *hourlyJob) { j.restoreAfter(time.Hour) },
		"a trigger in a backup":  func(j *hourlyJob) { j.restoreAfter(time.Minute, "trigger bill/a") },
		"a backfill in a backup": func(j *hourlyJob) { j.restoreAfter(time.Minute, "rerun bill/a --from 08:00 --through 10:00") },
	} {
		for _, command := range []string{"rerun bill/a TIME", "dismiss bill/a TIME", "dismiss --prefix bill/ TIME", "dismiss bill/a --unfinished"} {
			t.Run(name+"/"+command, func(t *testing.T) {
				withHourlyJob(t, func(j *hourlyJob) {
					j.fails.Store(true)
					cause(j)
					j.fails.Store(false)
					shown := clitest.RunJobs(j.T, nil, "show", "bill/a").Want(j.T, cli.ExitOK).Out
					match := advice.FindStringSubmatch(strings.Join(strings.Fields(shown), " "))
					if match == nil {
						j.Fatalf("no next step in:\n%s", shown)
					}
					wantJobsOutput(j.T, strings.Replace(command, "TIME", match[1], 1)+" --dry-run", "would")
					j.do(strings.Replace(command, "TIME", match[1], 1))
					wantJobsOutput(j.T, "list --state failed,skipped", "but none")
				})
			})
		}
	}
}

func TestJobs_TheNextStepNamesTheLogOfTheFailedRun(t *testing.T) {
	withHourlyJob(t, func(j *hourlyJob) {
		j.fails.Store(true)
		time.Sleep(time.Hour)
		job, err := jobs.Get(j.Context(), j.cluster.node, "bill/a")
		if err != nil {
			j.Fatal(err)
		}
		wantJobsOutput(j.T, "show bill/a", "does not replace it; the log of "+job.LastFailure.Replica+" has the run's output")
	})
}

func TestJobs_ADeploymentLeavesNoLastError(t *testing.T) {
	inVirtualCluster(t, func(t *testing.T, c *virtualCluster) {
		c.open("a", raftlease.Alone())
		options := jobs.Options{Restartable: true}
		stop := startHourlyJob(t, c, options, func(ctx context.Context, _ *jobs.Run) error {
			<-ctx.Done()
			return ctx.Err()
		})
		time.Sleep(time.Hour + time.Minute)
		stop()
		wantJobsOutput(t, "show bill/a", "Last error: context canceled")
		defer startHourlyJob(t, c, options, func(context.Context, *jobs.Run) error { return nil })()
		time.Sleep(time.Minute)
		wantJobsOutput(t, "show bill/a", "1 succeeded, 0 failed, 1 interrupted")
		for command, unwanted := range map[string]string{"list": "canceled", "show bill/a": "Last (failure|error)"} {
			if out := clitest.RunJobs(t, nil, strings.Fields(command)...).Want(t, cli.ExitOK).Out; regexp.MustCompile(unwanted).MatchString(out) {
				t.Errorf("jobs %s reports an error:\n%s", command, out)
			}
		}
	})
}

// A nightly backup has its own run in progress.
func TestJobs_ARunInABackupDidNotDie(t *testing.T) {
	for name, options := range map[string]jobs.Options{"at most once": {}, "restartable": {Restartable: true}} {
		t.Run(name, func(t *testing.T) {
			inVirtualCluster(t, func(t *testing.T, c *virtualCluster) {
				c.open("a", raftlease.Alone())
				j := &hourlyJob{T: t, cluster: c}
				var backup []byte
				stop := startHourlyJob(t, c, options, func(ctx context.Context, _ *jobs.Run) error {
					record, err := c.node.Get(ctx, "bill/a"+jobrecord.Suffix)
					backup = record.Data
					return err
				})
				time.Sleep(time.Hour + time.Minute)
				stop()
				j.restore(backup)
				defer startHourlyJob(t, c, options, func(context.Context, *jobs.Run) error { return nil })()
				time.Sleep(time.Minute)
				wantJobsOutput(t, "show bill/a", "1 crashed", "Last error: the store was restored, and this run was in progress in the backup")
			})
		})
	}
}

// This is "After a bad night" of the manual, after a restore.
func TestJobs_ARepairLeavesOutWhatMayHaveRun(t *testing.T) {
	withHourlyJob(t, func(j *hourlyJob) {
		const reason = "may have run before the store was restored"
		j.restoreAfter(time.Hour)
		wantJobsOutput(j.T, "list bill/ --state failed,skipped,unfinished,owed", reason)
		wantJobsOutput(j.T, "show bill/a", reason, "if it has not run")
		wantJobsOutput(j.T, "rerun --prefix bill/ --unfinished --dry-run", "Nothing was changed", "leaves out 1 time that "+reason)
		wantJobsOutput(j.T, "rerun --prefix bill/ --unfinished", "Nothing was changed")
		clitest.RunJobs(j.T, nil, "rerun", "bill/a").Want(j.T, cli.ExitUsage, "name it")
		wantJobsOutput(j.T, "show bill/a", "Totals: 1 succeeded")
		wantJobsOutput(j.T, "rerun bill/a 11:00", "That time "+reason)
		wantJobsOutput(j.T, "show bill/a", "Totals: 2 succeeded")
	})
}

func TestJobs_OnlyAFlagSelectsWhatMayHaveRun(t *testing.T) {
	const reason, flag, bounds = "may have run before the store was restored", " --include-may-have-run", " --from 10:30 --through 11:00"
	for _, form := range []string{
		"bill/a --unfinished", "bill/a --unfinished" + bounds, "--prefix bill/ --unfinished" + bounds, "--prefix bill/" + bounds,
		"--state skipped --through now", "--prefix bill/ 11:00", "bill/a" + bounds,
	} {
		t.Run(form, func(t *testing.T) {
			withHourlyJob(t, func(j *hourlyJob) {
				j.restoreAfter(time.Hour)
				for _, line := range []string{"rerun " + form + " --dry-run", "rerun " + form} {
					if isBackfill := form == "bill/a"+bounds; isBackfill {
						clitest.RunJobs(j.T, nil, strings.Fields(line)...).Want(j.T, cli.ExitUsage, flag)
					} else {
						wantJobsOutput(j.T, line, "Nothing was changed, because", "leaves out 1 time that "+reason, flag)
					}
				}
				wantJobsOutput(j.T, "rerun "+form+flag+" --dry-run", "the command would", "11:00:00")
				wantJobsOutput(j.T, "show bill/a", "Totals: 1 succeeded")
				wantJobsOutput(j.T, "rerun "+form+flag, "Requested", "11:00:00")
				wantJobsOutput(j.T, "show bill/a", "Totals: 2 succeeded")
			})
		})
	}
}
