package raftlease

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/memnet"
)

// A program can tell why its node has stopped, also from the calls that were under way and
// from its jobs.
func TestNode_WhyItStopped(t *testing.T) {
	for what, end := range map[string]struct {
		kind error
		do   func(*Node, *faultyDisk)
	}{
		"the disk fails": {ErrDisk, func(_ *Node, d *faultyDisk) {
			full := errors.New("no space left on device")
			d.fail.Store(&full)
		}},
		"the leader sends the state of a newer version": {ErrVersion, func(n *Node, _ *faultyDisk) {
			var state bytes.Buffer
			if err := n.machine.state.Snapshot().Write(&state); err != nil {
				t.Fatal(err)
			}
			state.Bytes()[len("RLSTATE")]++ // its format
			if err := n.readable(&state); err == nil {
				t.Error("it was read")
			}
		}},
		"a call fails that may be repeated": {nil, func(n *Node, _ *faultyDisk) { n.fail(errors.New("start this node again")) }},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := &faultyDisk{Directory: raftstore.Directory(filepath.Join(t.TempDir(), "a"))}
				on := host.Machine("")
				on.Disk, on.Network = d, memnet.New().Host("a")
				n, err := OpenOn(Config{ID: "a", Dir: "a", Listen: "a:7400", Cluster: Alone(), Logger: testLogger(t)}, on)
				if err != nil {
					t.Fatal(err)
				}
				acquire(t, n, "job", "owner")
				waiting, loop, cause := make(chan error), make(chan error), make(chan error, 1)
				go func() {
					_, err := n.AcquireWait(testContext(t), "job", "another", ttl)
					waiting <- err
				}()
				go func() {
					loop <- lease.RunLoop(testContext(t), n, lease.Job{Name: "loop"}, func(ctx context.Context, _ lease.Grant) error {
						<-ctx.Done()
						cause <- context.Cause(ctx)
						return ctx.Err()
					})
				}()
				synctest.Wait()
				end.do(n, d)
				go func() { _, _ = n.Acquire(testContext(t), "next", "owner", ttl) }() // it writes
				for _, err := range []error{<-waiting, <-cause, <-loop} {
					if says(t, err, end.kind); !errors.Is(err, lease.ErrClosed) {
						t.Errorf("got %v, want %v", err, lease.ErrClosed)
					}
				}
				stopped(t, n, end.kind)
			})
		})
	}
}
