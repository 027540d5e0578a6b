package main

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestRunCron_RejectsBadInput(t *testing.T) {
	for want, args := range map[string][]string{
		`--cron is "61 * * * *"`:             {"--cron", "61 * * * *"},
		`--cron is ""`:                       {"--cron", ""},
		"a quoted expression":                {"--cron", "30", "2", "a.txt", "b.txt"},
		`--zone is "Berlin", want an IANA`:   {"--cron", "@daily", "--zone", "Berlin"},
		"--attempts is 0, want 1 or more":    {"--cron", "@daily", "--attempts", "0"},
		"--catch-up is -1s":                  {"--cron", "@daily", "--catch-up", "-1s"},
		"--cron and --once cannot be used":   {"--cron", "@daily", "--once", "1h"},
		"--cron and --shards cannot be used": {"--cron", "@daily", "--shards", "x"},
		"--zone requires --cron":             {"--zone", "UTC"},
	} {
		command(t, nil, append(append([]string{"run", "job"}, args...), "--", "true")...).want(t, exitUsage, want)
	}
}

func TestRunCron_RunsEachTimeOnceAndOutlivesFailures(t *testing.T) {
	forEachJobStore(t, func(t *testing.T, where []string) {
		args := append([]string{"run", "tick", "--cron", "@every 1s"}, where...)
		args = append(args, "--", "sh", "-c", `echo "$RAFTLEASE_NAME $RAFTLEASE_ATTEMPT $RAFTLEASE_SCHEDULED_AT"; exit 3`)
		a, b := background(t, args...), background(t, args...)
		seen := map[string]bool{}
		for len(seen) < 3 {
			var got string
			select {
			case got = <-a.lines:
			case got = <-b.lines:
			case <-time.After(patience):
				t.Fatal("no run")
			}
			if _, err := time.Parse(time.RFC3339, strings.TrimPrefix(got, "tick 1 ")); err != nil || seen[got] {
				t.Fatalf("got %q after %v, want a new scheduled time", got, seen)
			}
			seen[got] = true
		}
		awaitJobs(t, where, "the program exited with code 3")
		for _, r := range []*ran{a, b} {
			r.signal(syscall.SIGTERM)
			r.ends(exitDone)
		}
	})
}

func TestRunCron_RecordsTimeoutShutdownAndCrash(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: waits for a lease to expire")
	}
	t.Parallel()
	where := []string{"--addr", oneNode(t)}
	trigger := func(flags ...string) (*ran, int) {
		args := append([]string{"run", "job", "--cron", "@yearly", "--ttl", "3s", "--grace", "100ms", where[0], where[1]}, flags...)
		r := background(t, append(args, "--", "sh", "-c", "sleep 1000 & echo $!; wait")...)
		awaitJobs(t, where, "job")
		jobsCommand(t, where, "trigger", "job").want(t, exitDone)
		return r, r.process()
	}
	r, worker := trigger("--max", "500ms")
	dies(t, "the worker that exceeded --max", worker)
	awaitJobs(t, where, "0 succeeded, 1 failed", "show", "job")
	r.signal(syscall.SIGTERM)
	r.ends(exitDone, "failed")

	r, worker = trigger()
	r.signal(syscall.SIGTERM)
	r.ends(exitDone)
	dies(t, "the worker of the stopped command", worker)
	awaitJobs(t, where, "1 interrupted", "show", "job")

	r, worker = trigger()
	r.signal(syscall.SIGKILL)
	dies(t, "the worker of the killed command", worker)
	r.ends(-int(syscall.SIGKILL))
	awaitJobs(t, where, "1 crashed", "show", "job")
}

func TestRunOnce_QueuedStartsCauseOneRun(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: waits for three periods")
	}
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": oneNode(t)}
	token := acquire(t, env, "report", "maintenance")
	var starts []*ran
	for range 3 {
		starts = append(starts, background(t, "run", "report", "--addr", env["RAFTLEASE_ADDR"], "--once", "1s", "--owner", "cron", "--", "echo", "ran"))
		for strings.Count(command(t, env, "waiters", "report").want(t, exitDone).out, "cron/") < len(starts) && !t.Failed() {
			<-time.After(20 * time.Millisecond)
		}
		<-time.After(time.Second) // the period
	}
	command(t, env, "release", "report", "--owner", "maintenance", "--token", token).want(t, exitDone)
	runs := 0
	for _, r := range starts {
		if r.line() == "ran" {
			runs++
		}
		r.ends(exitDone)
	}
	if runs != 1 {
		t.Errorf("%d runs followed the pause, want 1", runs)
	}
}
