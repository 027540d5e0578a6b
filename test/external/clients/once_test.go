package clients

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// checkOnceExcludesGo checks that each slot runs only once when lease.Once, "raftlease run --once" and a client's
// program share a schedule. The program takes a name and a slot, and prints "ran" if it has run the slot.
func checkOnceExcludesGo(t *testing.T, c *cluster, program ...string) {
	const name = "shared schedule"
	store, err := client.Dial(c.nodes.AddrList()...)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	printsRan := func(cmd *exec.Cmd) (bool, error) {
		out, err := cmd.Output()
		return strings.TrimSpace(string(out)) == "ran", err
	}
	callers := []func(slot time.Time) (ran bool, err error){
		func(slot time.Time) (bool, error) {
			return printsRan(exec.Command(program[0], slices.Concat(program[1:], []string{name, slot.Format(time.RFC3339)})...))
		},
		func(slot time.Time) (bool, error) {
			return lease.Once(t.Context(), store, lease.Job{Name: name}, slot, func(context.Context, lease.Grant) error { return nil })
		},
		func(slot time.Time) (bool, error) {
			return printsRan(c.nodes.Command("run", name, "--once", slot.Format(time.RFC3339), "--", "echo", "ran"))
		},
	}
	// race calls all callers at the same time, and returns how many have run the slot.
	race := func(slot time.Time, callers ...func(time.Time) (bool, error)) int64 {
		var runs atomic.Int64
		var all sync.WaitGroup
		for _, call := range callers {
			all.Go(func() {
				ran, err := call(slot)
				if err != nil {
					t.Errorf("slot %v: %v", slot, err)
				}
				if ran {
					runs.Add(1)
				}
			})
		}
		all.Wait()
		return runs.Load()
	}

	slot := time.Date(2020, 12, 24, 0, 0, 0, 0, time.FixedZone("", 3600))
	for i, first := range callers {
		slot = slot.Add(time.Hour)
		alone := race(slot, first)
		again := race(slot, callers...)
		if alone != 1 || again != 0 {
			t.Errorf("caller %d ran the slot %d times, and it then ran %d more times; want 1 and 0", i, alone, again)
		}
	}
	runs := race(slot.Add(time.Hour), slices.Repeat(callers, 2)...)
	if runs != 1 {
		t.Errorf("concurrent callers ran the slot %d times", runs)
	}
}
