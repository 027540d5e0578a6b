package transport

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The leader does not keep connections to all former members.
func TestRaft_ForgetsFormerMembers(t *testing.T) {
	m := listen(t, Config{})
	leader := joinCluster(t, listen(t, Config{}), "a", func(string) (string, bool) { return m.Addr().String(), true })
	for i := range 2 * maxUnusedConns {
		id := fmt.Sprint("guest ", i)
		member := joinCluster(t, m, id, nil)
		go func() { (<-member.Consumer()).RespChan <- raft.RPCResponse{Response: &raft.TimeoutNowResponse{}} }()
		q := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ID: []byte("a")}}
		if err := leader.TimeoutNow(raft.ServerID(id), "", q, &raft.TimeoutNowResponse{}); err != nil {
			t.Fatal(err)
		}
		member.Close()
		for c := range leader.streams.openConns {
			c.(*outboundConn).lastUsed = time.Now().Add(-time.Minute)
		}
	}
	if got := len(leader.streams.openConns); got > maxUnusedConns {
		t.Errorf("%d connections are open, want at most %d", got, maxUnusedConns)
	}
}

// The second connection to a member is mostly idle. It stays open, however many members there are.
func TestRaft_KeepsSpareConnectionsToMembers(t *testing.T) {
	m := listen(t, Config{})
	s := joinCluster(t, listen(t, Config{}), "a", nil).streams
	s.closePooledConns = func() { t.Fatal("the connections to all members were closed") }
	for i := range maxUnusedConns + 1 {
		id := fmt.Sprint("member ", i)
		member := joinCluster(t, m, id, nil)
		for _, used := range []time.Duration{time.Hour, -time.Hour} { // one connection in use, and one spare
			c, err := s.Dial(raft.ServerAddress(id+"@"+m.Addr().String()), testTimeout)
			if err != nil {
				t.Fatal(err)
			}
			c.(*outboundConn).lastUsed = time.Now().Add(used)
		}
		member.Close()
	}
}

// A former leader has pooled connections to a member that has since restarted. They must not make its next election
// fail.
func TestRaft_VotesReachAMemberThatHasRestarted(t *testing.T) {
	m, from := listen(t, Config{}), raft.RPCHeader{ID: []byte("a")}
	a := joinCluster(t, listen(t, Config{}), "a", func(string) (string, bool) { return m.Addr().String(), true })
	for name, send := range map[string]func() error{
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
		for _, concurrent := range []int{a.streams.cfg.MaxPool, 1} { // round 1 fills the pool; round 2 finds those connections dead
			b, errs := joinCluster(t, m, "b", nil), make(chan error, concurrent)
			var received []raft.RPC
			for range concurrent {
				go func() { errs <- send() }()
				select {
				case rpc := <-b.Consumer():
					received = append(received, rpc)
				case err := <-errs:
					t.Fatalf("%s: %v", name, err)
				}
			}
			for _, rpc := range received {
				rpc.Respond(&raft.TimeoutNowResponse{}, nil)
				if err := <-errs; err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			b.Close()
		}
	}
}
