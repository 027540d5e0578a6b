package transport

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// hashicorp/raft issue 695: a heartbeat must pass through Raft's main loop like every other message.
func TestRaft_HeartbeatsHaveNoFastPath(t *testing.T) {
	m := listen(t, Config{})
	a, b := joinCluster(t, listen(t, Config{}), "a", func(string) (string, bool) { return m.Addr().String(), true }), joinCluster(t, m, "b", nil)
	b.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{}, nil) })
	sent := make(chan error, 1)
	go func() {
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte("a"), Addr: []byte("a")}, Term: 1}
		sent <- a.AppendEntries("b", "", heartbeat, &raft.AppendEntriesResponse{})
	}()
	select {
	case rpc := <-b.Consumer():
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
		if err := <-sent; err != nil {
			t.Error(err)
		}
	case err := <-sent:
		t.Errorf("the heartbeat bypassed the consumer: %v", err)
	}
}

// hashicorp/raft issue 612: pipelined replication can deadlock after a rejected append.
func TestRaft_DoesNotPipeline(t *testing.T) {
	m := listen(t, Config{})
	a := joinCluster(t, listen(t, Config{}), "a", func(string) (string, bool) { return m.Addr().String(), true })
	joinCluster(t, m, "b", nil)
	if _, err := a.AppendEntriesPipeline("b", ""); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
		t.Errorf("got %v, want %v", err, raft.ErrPipelineReplicationNotSupported)
	}
}
