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
			c.(*outbound).used = time.Now().Add(-time.Minute)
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
			c.(*outbound).used = time.Now().Add(used)
		}
		member.Close()
	}
}
