package clients

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/lease"
)

// TestDefaults checks every interface, on every store that it supports, against the defaults in the vectors (G4). Those
// are recorded from package lease, so a default that changes in only one interface fails here.
func TestDefaults(t *testing.T) {
	command := process.Build(t)
	onRaft := func(t *testing.T) testStore { return openRaftStore(t, command) }
	bothStores := map[string]func(*testing.T) testStore{"Raft": onRaft, "SQL": openSQLStore}
	onlyRaft := map[string]func(*testing.T) testStore{"Raft": onRaft}

	t.Run("Go", func(t *testing.T) { checkDefaults(t, goInterface(), bothStores) })
	t.Run("command", func(t *testing.T) {
		checkDefaults(t, commandInterface(command), bothStores)
		margins := map[string]func(*testing.T){}
		for name, open := range bothStores {
			margins[name+"/margin"] = func(t *testing.T) { checkCommandMargin(t, command, open(t)) }
		}
		runConcurrently(t, margins)
	})
	t.Run("Python", func(t *testing.T) {
		program := preparePythonProgram(t, "../../..", "python/defaults.py")
		checkDefaults(t, clientInterface(program, "run", "once", "lock", "aio.run", "aio.once"), onlyRaft)
	})
	t.Run("TypeScript", func(t *testing.T) {
		program := prepareNodeProgram(t, "../../..", "node/defaults.mjs")
		checkDefaults(t, clientInterface(program, "run", "once"), onlyRaft)
	})
}

func checkDefaults(t *testing.T, api leaseInterface, stores map[string]func(*testing.T) testStore) {
	for store, open := range stores {
		holders := map[string]func(*testing.T){}
		for method, hold := range api.holders {
			holders[store+"/"+method] = func(t *testing.T) {
				s := open(t)
				checkTTLAndMargin(t, s, hold)
				if store == "Raft" || !api.anyTTLOnSQL {
					checkTTLRange(t, s, hold)
				}
				checkWaitsForHolder(t, s, hold)
			}
		}
		runConcurrently(t, holders)
		t.Run(store+"/renew", func(t *testing.T) { checkRenewalGivesUp(t, open(t), api.renew) })
	}
}

func checkTTLAndMargin(t *testing.T, s testStore, hold holdFunc) {
	const rounding = 2 * time.Millisecond
	for _, want := range readVectors(t).Defaults.Holders {
		got, err := hold(t, s, newLeaseName(), want.TTL.duration())
		if err != nil || got.TTL != want.WantTTL {
			t.Fatalf("%+v: got a TTL of %v ms, error %v", want, got.TTL, err)
		}
		if got.Elapsed == 0 {
			continue
		}
		// The grant counts from some moment during the call.
		most := lease.Shorter(got.TTL.duration()) - got.Remaining.duration()
		least := most - got.Elapsed.duration()
		if margin := want.WantMargin.duration(); margin < least-rounding || margin > most+rounding {
			t.Errorf("%+v: got a margin of %v to %v", want, least, most)
		}
	}
}

func checkTTLRange(t *testing.T, s testStore, hold holdFunc) {
	defaults := readVectors(t).Defaults
	for _, ttl := range []millis{defaults.MinTTL - 1, defaults.MaxTTL + 1} {
		_, err := hold(t, s, newLeaseName(), ttl.duration())
		if err == nil || !strings.Contains(err.Error(), ttl.duration().String()) {
			t.Errorf("with a TTL of %v ms: got %v, want a refusal of that value", ttl, err)
		}
	}
}

func checkWaitsForHolder(t *testing.T, s testStore, hold holdFunc) {
	other := acquireByHand(t, s, 3*time.Second)
	_, err := hold(t, s, other.Name, 0)
	if err != nil || other.Remaining() > 0 {
		t.Errorf("got %v while another holder had %v left, want a run after the wait", err, other.Remaining())
	}
}

// checkRenewalGivesUp checks that a holder that renews by hand learns of an outage before its lease ends.
func checkRenewalGivesUp(t *testing.T, s testStore, renew renewFunc) {
	const startup = 250 * time.Millisecond // of a program, which a real holder has behind it
	const busyMachine = 2 * time.Second
	want := readVectors(t).Defaults.Renewal
	g := acquireByHand(t, s, want.TTL.duration())
	s.cut()
	time.Sleep(want.After.duration())
	began := time.Now()
	err := renew(t, s, g)
	switch took, limit := time.Since(began), want.WantWithin.duration(); {
	case err == nil || errors.Is(err, lease.ErrInvalid) || took < limit/4:
		t.Errorf("got %v after %v, want a renewal that keeps trying and then fails", err, took)
	case took > limit+busyMachine:
		t.Errorf("the renewal gave up after %v, want at most %v", took, limit)
	case took > limit+startup:
		timing.Errorf(t, "the renewal gave up after %v, want at most %v", took, limit)
	}
}

// checkCommandMargin cuts off a program, because that cannot read its margin. The command's margin is larger than that
// of the other interfaces, because it includes the grace period.
func checkCommandMargin(t *testing.T, command string, s testStore) {
	const script = `trap 'echo stopping; exit' TERM; echo working; sleep 600 & wait`
	args := append([]string{"run", newLeaseName()}, s.flags...)
	program := process.StartDialog(t, exec.CommandContext(t.Context(), command, append(args, "--", "sh", "-c", script)...))
	if _, err := program.ReadLine(); err != nil {
		t.Fatal(err)
	}
	s.cut()
	began := time.Now()
	_, err := program.ReadLine()
	want := readVectors(t).Defaults.Holders[0]
	if took, limit := time.Since(began), (want.WantTTL - want.WantMargin).duration(); err != nil || took > limit {
		t.Errorf("the program got its signal %v after the cut (%v), want at most %v", took, err, limit)
	}
}

func acquireByHand(t *testing.T, s testStore, ttl time.Duration) lease.Grant {
	t.Helper()
	g, err := s.Acquire(t.Context(), newLeaseName(), "by hand", ttl)
	if err != nil {
		t.Fatal(err)
	}
	return g
}
