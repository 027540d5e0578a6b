package state_test

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// update rewrites testdata. Bytes that were ever in a release must not change:
// a new format gets a new version and new files beside the old ones.
var update = flag.Bool("update", false, "rewrite the golden files in testdata")

const term = 7 // the default term of entries

// TestMain lets the test binary be one of the processes of
// TestReplay_SameBytesInThreeProcesses.
func TestMain(m *testing.M) {
	if os.Getenv(replayChildEnvVar) != "" {
		os.Exit(replayInChild(os.Stdin, os.Stdout))
	}
	os.Exit(m.Run())
}

// tester has the methods that both testing.TB and rapid.T provide.
type tester interface {
	Helper()
	Fatalf(format string, args ...any)
}

// apply applies cmds as the next entry and returns the results.
func apply(t testing.TB, m *state.Machine, cmds ...state.Command) []state.Result {
	t.Helper()
	results, err := m.Apply(m.Index()+1, term, encode(cmds...))
	if err != nil {
		t.Fatalf("Apply: %v", err)
	}
	if len(results) != len(cmds) {
		t.Fatalf("Apply: got %d results for %d commands", len(results), len(cmds))
	}
	return results
}

// encode encodes cmds as an entry that was decided in the default term.
func encode(cmds ...state.Command) []byte {
	return state.EncodeEntry(state.Entry{Term: term, Commands: cmds})
}

// applyOne applies an entry with one command.
func applyOne(t testing.TB, m *state.Machine, c state.Command) state.Result {
	t.Helper()
	return apply(t, m, c)[0]
}

// grant acquires a free name and returns the lease.
func grant(t testing.TB, m *state.Machine, name, owner string) state.Lease {
	t.Helper()
	r := applyOne(t, m, acquire(name, owner, 10*time.Second))
	if r.Code != state.OK || !r.New {
		t.Fatalf("acquire of free %q: got %+v, want a new grant", name, r)
	}
	return r.Lease
}

func acquire(name, owner string, ttl time.Duration) state.Command {
	return state.Command{Kind: state.KindAcquire, Name: name, Owner: owner, TTL: ttl}
}

func renew(l state.Lease, ttl time.Duration) state.Command {
	return state.Command{Kind: state.KindRenew, Name: l.Name, Owner: l.Owner, Token: l.Token, TTL: ttl}
}

func release(l state.Lease) state.Command {
	return state.Command{Kind: state.KindRelease, Name: l.Name, Owner: l.Owner, Token: l.Token}
}

func expire(ls ...state.Lease) state.Command {
	c := state.Command{Kind: state.KindExpire}
	for _, l := range ls {
		c.ExpireTargets = append(c.ExpireTargets, state.ExpireTarget{Name: l.Name, Token: l.Token, Revision: l.Revision})
	}
	return c
}

func put(l state.Lease, data string) state.Command {
	return state.Command{Kind: state.KindPut, Name: l.Name, Token: l.Token, Data: append([]byte(nil), data...)} // nil when empty
}

func breakLease(name string) state.Command {
	return state.Command{Kind: state.KindBreak, Name: name}
}

func togetherCommand(n int) state.Command {
	return state.Command{Kind: state.KindTogether, Token: uint64(n)}
}

// checkRecord fails the test unless m has the record want.
func checkRecord(t testing.TB, m *state.Machine, want state.Lease) {
	t.Helper()
	if got, _ := m.Get(want.Name); !reflect.DeepEqual(got, want) {
		t.Fatalf("record of %q: got %+v, want %+v", want.Name, got, want)
	}
}

// checkNoRecord fails the test if name has a record.
func checkNoRecord(t testing.TB, m *state.Machine, name string) {
	t.Helper()
	if got, ok := m.Get(name); ok {
		t.Fatalf("record of %q: got %+v, want none", name, got)
	}
}

// checkEqual fails the test unless got is deeply equal to want.
func checkEqual(t testing.TB, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

func snapshotBytes(t tester, m *state.Machine) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := m.Snapshot().Write(&b); err != nil {
		t.Fatalf("Write: %v", err)
	}
	return b.Bytes()
}

// machineFromSnapshot returns a machine restored from s.
func machineFromSnapshot(t testing.TB, s *state.Snapshot) *state.Machine {
	t.Helper()
	var b bytes.Buffer
	if err := s.Write(&b); err != nil {
		t.Fatal(err)
	}
	return restoreMachine(t, b.Bytes())
}

func restoreMachine(t tester, snapshot []byte) *state.Machine {
	t.Helper()
	m := state.New("")
	if err := m.Restore(bytes.NewReader(snapshot)); err != nil {
		t.Fatalf("Restore: %v", err)
	}
	return m
}

// readGoldenFile returns the bytes of a file in testdata. With -update, it first writes got to that file. The file is
// hexadecimal, so that diffs are readable.
func readGoldenFile(t testing.TB, name string, got []byte) []byte {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		var b strings.Builder
		for rest := got; len(rest) > 0; rest = rest[min(32, len(rest)):] {
			fmt.Fprintf(&b, "%x\n", rest[:min(32, len(rest))])
		}
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	b, err := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return b
}
