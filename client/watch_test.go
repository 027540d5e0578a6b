package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/network/wire"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// replayService replays past events to a watch, and breaks each stream after a given number of messages.
type replayService struct {
	leaseService
	events []lease.Event // all events, starting with the state at index 3

	mu            sync.Mutex
	breakAfter    []int // for each stream in turn, the number of messages after which it breaks; further streams do not break
	resumeIndexes []uint64
}

func (r *replayService) Watch(ctx context.Context, req *pb.WatchRequest, stream *connect.ServerStream[pb.WatchResponse]) error {
	r.mu.Lock()
	r.resumeIndexes = append(r.resumeIndexes, req.After)
	cut, how := -1, error(errNoDetail)
	if len(r.breakAfter) > 0 {
		cut, r.breakAfter = r.breakAfter[0], r.breakAfter[1:]
	}
	if len(r.resumeIndexes)%2 == 0 {
		how = nil // as in a graceful shutdown
	}
	r.mu.Unlock()
	for i, e := range slices.DeleteFunc(slices.Clone(r.events), func(e lease.Event) bool { return e.Index <= req.After }) {
		if i == cut {
			return how
		}
		if err := stream.Send(wire.WatchResponse(e)); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return ctx.Err()
}

func event(index uint64, kind lease.EventKind, name string) lease.Event {
	return lease.Event{Index: index, Kind: kind, Record: lease.Record{Name: name}}
}

func TestClient_WatchResumesWithoutLossOrRepetition(t *testing.T) {
	events := []lease.Event{
		event(3, lease.EventState, "a"), event(3, lease.EventState, "b"), event(3, lease.EventSynced, ""),
		event(4, lease.EventGranted, "c"), event(4, lease.EventGranted, "d"), event(4, lease.EventExtended, "c"),
		event(4, lease.EventExtended, "c"), event(7, lease.EventReleased, "c"), event(8, lease.EventExpired, "d"),
		event(8, lease.EventExpired, "e"), event(9, lease.EventGranted, "end"),
	}
	for name, c := range map[string]struct {
		cuts  []int
		after []uint64 // the expected After field of each stream's request
	}{
		"never":                      {nil, []uint64{0}},
		"within the state":           {[]int{0, 1, 2}, []uint64{0, 0, 0, 0}},
		"after the state":            {[]int{3}, []uint64{0, 3}},
		"within an index":            {[]int{5}, []uint64{0, 3}},
		"within an index repeatedly": {[]int{4, 1, 2, 3}, []uint64{0, 3, 3, 3, 3}},
		"after the last of an index": {[]int{7}, []uint64{0, 3}},
		"within a later index":       {[]int{9, 1, 2}, []uint64{0, 7, 7, 7}},
	} {
		t.Run(name, func(t *testing.T) {
			r := &replayService{events: events, breakAfter: slices.Clone(c.cuts)}
			m := startMember(t, newStore(t), func(m *member) { m.lease = r })
			var got []lease.Event
			err := dial(t, client.Config{}, m.addr, loopback.Addr(t)).Watch(testContext(t), "", 0, func(e lease.Event) error {
				got = append(got, e)
				if e.Record.Name == "end" {
					return errStopTest
				}
				return nil
			})
			if err != errStopTest {
				t.Fatalf("watch: %v", err)
			}
			if fmt.Sprint(got) != fmt.Sprint(events) {
				t.Errorf("got\n%v\nwant\n%v", got, events)
			}
			if !slices.Equal(r.resumeIndexes, c.after) {
				t.Errorf("streams began after %v, want %v", r.resumeIndexes, c.after)
			}
		})
	}
}

func TestClient_WatchFailsOver(t *testing.T) {
	store := newStore(t)
	a, b := startMember(t, store), startMember(t, store)
	c := dial(t, client.Config{}, a.addr, b.addr)
	var names []string
	err := c.Watch(testContext(t), "", 0, func(e lease.Event) error {
		if e.Kind == lease.EventGranted {
			names = append(names, e.Record.Name)
		}
		if len(names) == 20 {
			return errStopTest
		}
		if len(names) == 10 {
			a.stop(t)
		}
		_, err := store.Acquire(bg, fmt.Sprint(len(names)), "a", time.Minute)
		return err
	})
	if err != errStopTest {
		t.Fatalf("watch: %v", err)
	}
	for i, name := range names {
		if name != fmt.Sprint(i) {
			t.Fatalf("granted %q, want each of 20 once, in order", names)
		}
	}
}

func TestClient_WatchEndsWithARefusal(t *testing.T) {
	m := startMember(t, newStore(t), func(m *member) {
		m.intercept = func(context.Context, string) error {
			return wireError(&lease.InvalidError{Faults: []lease.Fault{{Field: "prefix"}}})
		}
	})
	err := dial(t, client.Config{}, m.addr).Watch(testContext(t), "", 0, nil)
	if !errors.Is(err, lease.ErrInvalid) {
		t.Errorf("got %v, want the refusal", err)
	}
}

// Each member limits its watches, and all clients may start at the same member.
func TestClient_WatchSkipsFullMembers(t *testing.T) {
	store, addrs := newStore(t), []string{}
	for range 2 {
		full := startMember(t, store, func(m *member) {
			m.intercept = func(_ context.Context, verb string) error {
				if verb != "watch" {
					return nil
				}
				return wireError(&lease.FullError{Fault: lease.Fault{Field: "calls to this member", Value: "512", Allowed: "at most 512 at a time"}})
			}
		})
		addrs = append(addrs, full.addr)
	}
	enough := func(lease.Event) error { return errStopTest }
	if err := dial(t, client.Config{}, addrs...).Watch(testContext(t), "", 0, enough); !errors.As(err, new(*lease.FullError)) {
		t.Errorf("all are full: got %v, want the refusal", err)
	}
	addrs = append(addrs, loopback.Addr(t), startMember(t, store).addr) // nothing listens at the third address
	if err := dial(t, client.Config{}, addrs...).Watch(testContext(t), "", 0, enough); err != errStopTest {
		t.Errorf("one has capacity: got %v, want its events", err)
	}
}

// During its first call, a client learns the members' addresses. That reorders the member list while the watch is
// trying one member after another.
func TestClient_WatchSkipsFullMembersWhileTheOrderChanges(t *testing.T) {
	for range 20 {
		withNetwork(t, func(t *testNetwork) {
			b := t.cluster("ours", "a", "b", "c")
			for _, host := range []string{"a", "b"} {
				b.members[addrOf(host)].intercept = func(context.Context, string) error {
					time.Sleep(2 * time.Second)
					return wireError(&lease.FullError{Fault: lease.Fault{Field: "calls to this member"}})
				}
			}
			b.freezeStatus("a", func(s *pb.StatusResponse) { s.Members = nil })
			time.AfterFunc(3*time.Second, func() { // the attempt at b is in flight
				b.mu.Lock()
				defer b.mu.Unlock()
				b.members[addrOf("a")].cluster.(*statusService).frozenStatus = nil
				b.index++
			})
			c := t.client("client", addrOf("a"), addrOf("b"), addrOf("c"))
			if err := c.Watch(testContext(t), "", 0, func(lease.Event) error { return errStopTest }); err != errStopTest {
				t.Errorf("one has capacity: got %v, want its events", err)
			}
		})
	}
}

func TestClient_WatchWithoutAMemberEndsWithItsContext(t *testing.T) {
	withNetwork(t, func(t *testNetwork) {
		ctx, cancel := context.WithTimeoutCause(bg, memberDelay, errStopTest)
		defer cancel()
		wantInterruptedError(t, t.client("client", addrOf("a"), addrOf("b")).Watch(ctx, "", 0, nil), lease.ErrUnavailable)
	})
}
