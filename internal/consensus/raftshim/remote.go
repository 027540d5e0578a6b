package raftshim

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// remotePeers implements failover.Peers with ordinary Raft messages, which every release understands.
type remotePeers struct{ t *raftTransport }

func (p remotePeers) Heartbeat(id string, term uint64) (peerTerm uint64, err error) {
	if !p.t.leadsIn(term) {
		return 0, raft.ErrLeadershipLost // a former leader's heartbeat would delay the next election
	}
	f := p.t.follower(raft.ServerID(id), term)
	var res raft.AppendEntriesResponse
	err = p.t.sendAppend(f.id, raft.ServerAddress(id), &raft.AppendEntriesRequest{RPCHeader: p.t.header(), Term: term}, &res)
	// LastLog is set only if the follower did not know this leader yet (see respondToHeartbeat).
	if err != nil || res.LastLog > 0 {
		p.t.resendCommitIndex(f)
	}
	return res.Term, err
}

func (p remotePeers) PreVote(id string, term uint64) (granted bool, peerTerm uint64, err error) {
	req := &raft.RequestPreVoteRequest{RPCHeader: p.t.header(), Term: term}
	req.LastLogTerm, req.LastLogIndex = p.t.cfg.Store.LastEntry()
	var res raft.RequestPreVoteResponse
	sent := time.Now()
	if err := p.t.RequestPreVote(raft.ServerID(id), raft.ServerAddress(id), req, &res); err != nil {
		return false, 0, err
	}
	p.t.cfg.Lag.Observe(id, time.Since(sent))
	return res.Granted, res.Term, nil
}

// Send uses a pre-vote request for term 0, which every server refuses.
func (p remotePeers) Send(id string, padding int) error {
	req := &raft.RequestPreVoteRequest{RPCHeader: p.t.header()}
	req.Addr = append(req.Addr, make([]byte, padding)...)
	return p.t.RequestPreVote(raft.ServerID(id), raft.ServerAddress(id), req, &raft.RequestPreVoteResponse{})
}

func (p remotePeers) Ping(ctx context.Context, id string) error {
	sent := time.Now()
	err := p.t.cfg.Host.Ping(ctx, id)
	if err == nil {
		p.t.cfg.Lag.Observe(id, time.Since(sent))
	}
	return err
}

// sendTimeoutNow asks a voter, in the background, to start an election. failed is set if the
// request fails.
func (t *raftTransport) sendTimeoutNow(id string) (failed *atomic.Bool) {
	failed = new(atomic.Bool)
	t.goroutines.Go(func() {
		req := &raft.TimeoutNowRequest{RPCHeader: t.header()}
		if err := t.TimeoutNow(raft.ServerID(id), raft.ServerAddress(id), req, &raft.TimeoutNowResponse{}); err != nil {
			t.cfg.Logger.Debug("send TimeoutNow", "err", err)
			failed.Store(true)
		}
	})
	return failed
}

// header returns the header of a message from this server.
func (t *raftTransport) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.cfg.Self), Addr: []byte(t.cfg.Self)}
}
