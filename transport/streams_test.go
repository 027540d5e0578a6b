package transport

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Members come and go, and the leader does not keep a connection to each that there ever was.
func TestRaft_ForgetsFormerMembers(t *testing.T) {
	m := listen(t, Config{})
	leader := join(t, listen(t, Config{}), "a", func(string) (string, bool) { return m.Addr().String(), true })
	for i := range 2 * maxUnused {
		id := fmt.Sprint("guest ", i)
		guest := join(t, m, id, nil)
		go func() { (<-guest.Consumer()).RespChan <- raft.RPCResponse{Response: &raft.TimeoutNowResponse{}} }()
		q := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ID: []byte("a")}}
		if err := leader.TimeoutNow(raft.ServerID(id), "", q, &raft.TimeoutNowResponse{}); err != nil {
			t.Fatal(err)
		}
		guest.Close()
		for c := range leader.streams.open {
			c.(*outboundConn).lastUsed = time.Now().Add(-time.Minute)
		}
	}
	if got := len(leader.streams.open); got > maxUnused {
		t.Errorf("%d connections are open, want at most %d", got, maxUnused)
	}
}

// The second connection to a member mostly rests. However many members there are, they keep theirs.
func TestRaft_KeepsSpareConnectionsToMembers(t *testing.T) {
	m := listen(t, Config{})
	s := join(t, listen(t, Config{}), "a", nil).streams
	s.emptyPool = func() { t.Fatal("the connections to all members were closed") }
	for i := range maxUnused + 1 {
		id := fmt.Sprint("member ", i)
		member := join(t, m, id, nil)
		for _, used := range []time.Duration{time.Hour, -time.Hour} { // in use, and spare
			c, err := s.Dial(raft.ServerAddress(id+"@"+m.Addr().String()), limit)
			if err != nil {
				t.Fatal(err)
			}
			c.(*outboundConn).lastUsed = time.Now().Add(used)
		}
		member.Close()
	}
}

// A former leader has kept connections to a member that has restarted since. Its next election must not fail on them.
func TestRaft_VotesReachAMemberThatHasRestarted(t *testing.T) {
	m, from := listen(t, Config{}), raft.RPCHeader{ID: []byte("a")}
	a := join(t, listen(t, Config{}), "a", func(string) (string, bool) { return m.Addr().String(), true })
	for name, ask := range map[string]func() error{
		"vote": func() error {
			return a.RequestVote("b", "", &raft.RequestVoteRequest{RPCHeader: from, Term: 1}, &raft.RequestVoteResponse{})
		},
		"pre-vote": func() error {
			return a.RequestPreVote("b", "", &raft.RequestPreVoteRequest{RPCHeader: from, Term: 1}, &raft.RequestPreVoteResponse{})
		},
		"timeout": func() error {
			return a.TimeoutNow("b", "", &raft.TimeoutNowRequest{RPCHeader: from}, &raft.TimeoutNowResponse{})
		},
	} {
		for _, atOnce := range []int{a.streams.cfg.MaxPool, 1} { // fills the pool, and then finds it dead
			b, errs := join(t, m, "b", nil), make(chan error, atOnce)
			var asked []raft.RPC
			for range atOnce {
				go func() { errs <- ask() }()
				select {
				case rpc := <-b.Consumer():
					asked = append(asked, rpc)
				case err := <-errs:
					t.Fatalf("%s: %v", name, err)
				}
			}
			for _, rpc := range asked {
				rpc.Respond(&raft.TimeoutNowResponse{}, nil)
				if err := <-errs; err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			b.Close()
		}
	}
}
