package clients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/relay"
	"github.com/raftlease/raftlease/lease"
)

// loopEvent is a line of a provider loop's output.
type loopEvent struct {
	kind    string // "start", "renewed" or "end"
	replica int
	token   uint64
}

// providerLoops is three processes that compete for a job through botmesh's interface of three calls.
type providerLoops struct {
	*testing.T
	output    string // all processes append to this file, so it has their events in order
	processes [3]*process.Process
	links     [3]relay.Direction
}

// checkProviderLoop runs a client's program under contention, a partition and a stop, as package programs does in Go.
func checkProviderLoop(t *testing.T, c *cluster, interpreter, program string) {
	store, err := client.Dial(c.nodes.AddrList()...)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	l := startProviderLoops(t, c, interpreter, program)
	first := l.await("a renewal", func(e loopEvent) bool { return e.kind == "renewed" })

	l.links[first.replica].Cut(true)
	holder := l.awaitSuccessor(first)
	l.links[first.replica].Cut(false)

	for range 2 {
		l.stop(holder.replica)
		r, err := store.Get(t.Context(), "provider loop")
		if (err != nil && !errors.Is(err, lease.ErrNotFound)) || r.Token == holder.token {
			t.Errorf("after the holder's exit: token %d, error %v; want a released lease", r.Token, err)
		}
		holder = l.awaitSuccessor(holder)
	}

	l.links[holder.replica].Cut(true) // the last replica must exit although it cannot release
	l.stop(holder.replica)
	l.await("the end of the job", func(e loopEvent) bool { return e.kind == "end" })
}

func startProviderLoops(t *testing.T, c *cluster, interpreter, program string) *providerLoops {
	l := &providerLoops{T: t, output: filepath.Join(t.TempDir(), "events")}
	output, err := os.OpenFile(l.output, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	for i, member := range c.nodes.AddrList() {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		dial := func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", member) }
		t.Cleanup(relay.Start(listener, dial, &l.links[i], &l.links[i]).Close)
		cmd := exec.Command(interpreter, program, listener.Addr().String(), fmt.Sprint(i))
		cmd.Stdout = output
		l.processes[i] = process.Start(t, cmd)
	}
	return l
}

// await waits until the latest event matches. It ends the test if two replicas have worked at once (G1, G4), or if the
// job has moved without a larger token (G2).
func (l *providerLoops) await(what string, matches func(loopEvent) bool) (last loopEvent) {
	l.Helper()
	eventually(l, what, func() bool {
		text := readFile(l.T, l.output)
		last = loopEvent{kind: "end"}
		for line := range strings.Lines(text) {
			var e loopEvent
			if _, err := fmt.Sscan(line, &e.kind, &e.replica, &e.token); err != nil {
				l.Fatalf("output %q: %v", line, err)
			}
			if e.kind == "start" && (last.kind != "end" || (e.replica != last.replica && e.token <= last.token)) {
				l.Fatalf("replica %d started beside another, or without a larger token:\n%s", e.replica, text)
			}
			last = e
		}
		return matches(last)
	})
	return last
}

func (l *providerLoops) awaitSuccessor(holder loopEvent) loopEvent {
	l.Helper()
	return l.await("another replica works", func(e loopEvent) bool { return e.kind != "end" && e.replica != holder.replica })
}

func (l *providerLoops) stop(replica int) {
	l.Helper()
	l.processes[replica].Signal(syscall.SIGTERM)
	l.processes[replica].WantExit(0)
}
