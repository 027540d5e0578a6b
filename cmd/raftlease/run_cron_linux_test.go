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
		runCLI(t, nil, append(append([]string{"run", "job"}, args...), "--", "true")...).want(t, exitUsage, want)
	}
}

func TestRunCron_RunsEachTimeOnceAndOutlivesFailures(t *testing.T) {
	forEachJobStore(t, func(t *testing.T, storeFlags []string) {
		args := append([]string{"run", "tick", "--cron", "@every 1s"}, storeFlags...)
		args = append(args, "--", "sh", "-c", `echo "$RAFTLEASE_NAME $RAFTLEASE_ATTEMPT $RAFTLEASE_SCHEDULED_AT"; exit 3`)
		a, b := startCLI(t, args...), startCLI(t, args...)
		seen := map[string]bool{}
		for len(seen) < 3 {
			var got string
			select {
			case got = <-a.lines:
			case got = <-b.lines:
			case <-time.After(hangTimeout):
				t.Fatal("no run")
			}
			if _, err := time.Parse(time.RFC3339, strings.TrimPrefix(got, "tick 1 ")); err != nil || seen[got] {
				t.Fatalf("got %q after %v, want a new scheduled time", got, seen)
			}
			seen[got] = true
		}
		awaitJobs(t, storeFlags, "the program exited with code 3")
		for _, r := range []*cliProcess{a, b} {
			r.signal(syscall.SIGTERM)
			r.wantExit(exitOK)
		}
	})
}

func TestRunCron_RecordsTimeoutShutdownAndCrash(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: waits for a lease to expire")
	}
	t.Parallel()
	storeFlags := []string{"--addr", openSingleNode(t)}
	trigger := func(flags ...string) (*cliProcess, int) {
		args := append([]string{"run", "job", "--cron", "@yearly", "--ttl", "3s", "--grace", "100ms", storeFlags[0], storeFlags[1]}, flags...)
		r := startCLI(t, append(args, "--", "sh", "-c", "sleep 1000 & echo $!; wait")...)
		awaitJobs(t, storeFlags, "job")
		jobsCommand(t, storeFlags, "trigger", "job").want(t, exitOK)
		return r, r.readPID()
	}
	r, worker := trigger("--max", "500ms")
	waitForDeath(t, "the worker that exceeded --max", worker)
	awaitJobs(t, storeFlags, "0 succeeded, 1 failed", "show", "job")
	r.signal(syscall.SIGTERM)
	r.wantExit(exitOK, "failed")

	r, worker = trigger()
	r.signal(syscall.SIGTERM)
	r.wantExit(exitOK)
	waitForDeath(t, "the worker of the stopped command", worker)
	awaitJobs(t, storeFlags, "1 interrupted", "show", "job")

	r, worker = trigger()
	r.signal(syscall.SIGKILL)
	waitForDeath(t, "the worker of the killed command", worker)
	r.wantExit(-int(syscall.SIGKILL))
	awaitJobs(t, storeFlags, "1 crashed", "show", "job")
}

func TestRunOnce_QueuedStartsCauseOneRun(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: waits for three periods")
	}
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	token := mustAcquire(t, env, "report", "maintenance")
	var starts []*cliProcess
	for range 3 {
		starts = append(starts, startCLI(t, "run", "report", "--addr", env["RAFTLEASE_ADDR"], "--once", "1s", "--owner", "cron", "--", "echo", "ran"))
		for strings.Count(runCLI(t, env, "waiters", "report").want(t, exitOK).out, "cron/") < len(starts) && !t.Failed() {
			<-time.After(20 * time.Millisecond)
		}
		<-time.After(time.Second) // the period
	}
	runCLI(t, env, "release", "report", "--owner", "maintenance", "--token", token).want(t, exitOK)
	runs := 0
	for _, r := range starts {
		if r.readLine() == "ran" {
			runs++
		}
		r.wantExit(exitOK)
	}
	if runs != 1 {
		t.Errorf("%d runs followed the pause, want 1", runs)
	}
}
