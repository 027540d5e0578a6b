package commands_test

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/lease"
)

func TestHandover_ExplainsAFreeLease(t *testing.T) {
	clitest.SkipIfShort(t, "waits for a handover target that does not exist")
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	token := clitest.MustAcquire(t, env, "nightly", "a")
	clitest.Run(t, env, "put", "nightly", "--owner", "a", "--token", token, "--data", "row 7").Want(t, cli.ExitOK)
	clitest.Run(t, env, "release", "nightly", "--owner", "a", "--token", token).Want(t, cli.ExitOK)

	got := clitest.Run(t, env, "handover", "nightly", "--to", "b", "-o", "json").Want(t, cli.ExitFailed, `lease "nightly" is free`, "The next owner")
	if strings.Contains(got.Err, "not found") {
		t.Errorf("stderr denies a lease that ls lists: %s", got.Err)
	}
	if code := got.ParseJSON(t)["error"].(map[string]any)["code"]; code != "not_found" {
		t.Errorf("JSON code is %v, want not_found, on which scripts rely", code)
	}
	clitest.Run(t, env, "cluster", "break", "nightly", "--yes").Want(t, cli.ExitFailed, `lease "nightly" is free`)
	clitest.Run(t, env, "handover", "unknown", "--to", "b").Want(t, cli.ExitFailed, "not found", "raftlease ls")
}

func TestCommand_HandoverThatTimesOut(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	clitest.MustAcquire(t, env, "job", "x")
	clitest.AddWaiter(t, env, "job", "y")
	// --wait also covers the lookup of the waiter.
	clitest.WithGrowingLimit(t, 200*time.Millisecond, func(wait time.Duration) error {
		got := clitest.Run(t, env, "handover", "job", "--to", "y", "--wait", wait.String())
		return got.CheckExit(cli.ExitOutcomeUnknown, "no release was reported within "+wait.String())
	})
}

func TestHandover_PrefersTheClosestOwner(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	for name, owners := range map[string][2]string{"exact": {"web/canary", "web"}, "suffixed": {"web/canary/1", "web/2"}} {
		clitest.MustAcquire(t, env, name, "x")
		clitest.AddWaiter(t, env, name, owners[0])
		clitest.AddWaiter(t, env, name, owners[1])
		clitest.WaitUntil(t, "both wait", func() bool { return clitest.CountWaiters(t, env["RAFTLEASE_ADDR"], name, "web") == 2 })
		var got clitest.Result
		clitest.WithGrowingLimit(t, 100*time.Millisecond, func(wait time.Duration) error {
			got = clitest.Run(t, env, "handover", name, "--to", "web", "--wait", wait.String())
			return got.CheckExit(cli.ExitOutcomeUnknown, "no release was reported")
		})
		got.Want(t, cli.ExitOutcomeUnknown, `over to "`+owners[1]+`"`)
	}
	if t.Failed() {
		return // the next handover would wait for its holder
	}
	for name, suffix := range map[string]string{"retried": "", "retried with suffixes": "/1"} {
		clitest.MustAcquire(t, env, name, "web"+suffix)
		clitest.AddWaiter(t, env, name, "web/canary"+suffix)
		clitest.Run(t, env, "handover", name, "--to", "web", "--wait", "1h").Want(t, cli.ExitOK)
	}
}

// The holder releases the lease after the command has given up. A retry with "--to two" would now choose two/2.
func TestHandover_AdvisedRetryKeepsTheNewHolder(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	token := clitest.MustAcquire(t, env, "job", "one")
	clitest.AddWaiter(t, env, "job", "two/1")
	clitest.AddWaiter(t, env, "job", "two/2")
	var got clitest.Result
	clitest.WithGrowingLimit(t, 100*time.Millisecond, func(wait time.Duration) error {
		got = clitest.Run(t, env, "handover", "job", "--to", "two", "--wait", wait.String())
		return got.CheckExit(cli.ExitOutcomeUnknown, "no release was reported")
	})
	advised := regexp.MustCompile(`safe to retry .*--to "(.*?)"`).FindStringSubmatch(got.Err)
	if advised == nil {
		t.Fatalf("the advice names no owner: %s", got.Err)
	}
	clitest.Run(t, env, "release", "job", "--owner", "one", "--token", token).Want(t, cli.ExitOK)
	retried := clitest.Run(t, env, "handover", "job", "--to", advised[1], "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)
	if retried["owner"] != "two/1" {
		t.Errorf("the retry moved the lease to %v, want that two/1 keeps it", retried["owner"])
	}
}

func TestHandover_ReportsAWaiterThatLeaves(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	store := clitest.OpenStore(t, []string{"--addr", env["RAFTLEASE_ADDR"]})
	holder, err := store.Acquire(t.Context(), "job", "one", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	result := make(chan clitest.Result, 1)
	t.Run("while the waiter waits", func(waiting *testing.T) {
		clitest.AddWaiter(waiting, env, "job", "two/1")
		go func() { result <- clitest.Run(t, env, "handover", "job", "--to", "two", "--wait", "1h", "-o", "json") }()
		clitest.WaitUntil(waiting, "the holder is asked to stop", func() bool {
			renewed, err := store.Renew(t.Context(), holder, time.Hour)
			return err == nil && renewed.Wanted() != ""
		})
	})
	if got := (<-result).Want(t, cli.ExitUsage); !strings.Contains(got.Out, "asked to stop") {
		t.Errorf("the JSON hides that the holder was asked to stop: %s", got.Out)
	}
}

// A caller of a semaphore waits for all permits, and the cluster hands none of them over to it.
func TestHandover_ExplainsTheWaiterOfASemaphore(t *testing.T) {
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	env, store := map[string]string{"RAFTLEASE_ADDR": addr}, clitest.OpenStore(t, []string{"--addr", addr})
	permits := []string{"import/slot/1", "import/slot/2", "import/slot/3"}
	for _, name := range permits {
		clitest.MustAcquire(t, env, name, "holder")
	}
	var caller sync.WaitGroup
	t.Cleanup(caller.Wait)
	caller.Go(func() {
		job := lease.Job{Name: "import", Slots: len(permits), Owner: "caller"}
		_ = lease.Run(t.Context(), store, job, func(context.Context, lease.Grant) error { return nil }) // waits until the test ends
	})
	for _, name := range append(permits, "import") {
		clitest.WaitForWaiter(t, addr, name, "caller/")
		got := clitest.Run(t, env, "handover", name, "--to", "caller").Want(t, cli.ExitUsage, "waits for any permit")
		if strings.Contains(got.Err, "has left") {
			t.Errorf("handover %s: %s", name, got.Err)
		}
	}
}
