package service

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/leases/granter"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// LeaderView implements replica.Peers.
func (p *Peers) LeaderView(ctx context.Context, server string, term, after uint64, names []string) (granter.LeaderView, error) {
	a, err := p.call(ctx, server, &pb.PeerCall{Call: &pb.PeerCall_Picture{Picture: &pb.Picture{Term: term, After: after, Names: names}}})
	if err != nil {
		return granter.LeaderView{}, err
	}
	got := granter.LeaderView{Term: a.Term, Sequence: a.Number, Complete: a.Whole, Unresponsive: a.Silent}
	for _, s := range a.Standings {
		got.Leases = append(got.Leases, granter.LeaseStatus{
			Name: s.Name, Token: s.Token, Remaining: time.Duration(s.Remaining), Waiters: s.Line, WaiterCount: int(s.Waiting), WantedBy: s.WantedBy, Silent: s.Silent,
		})
	}
	return got, nil
}

// handleLeaderView responds to a request that another member sent with Peers.LeaderView.
func (a *peerHandler) handleLeaderView(c *pb.Picture) (*pb.PeerAnswer, error) {
	p, err := a.replica.LeaderViewIfLeader(c.Term, c.After, c.Names)
	if err != nil {
		return nil, err
	}
	answer := &pb.PeerAnswer{Term: p.Term, Number: p.Sequence, Whole: p.Complete, Silent: a.members.SilentMembers()}
	for _, s := range p.Leases {
		answer.Standings = append(answer.Standings, &pb.Standing{
			Name: s.Name, Token: s.Token, Remaining: int64(s.Remaining), Line: s.Waiters, Waiting: uint32(s.WaiterCount), WantedBy: s.WantedBy, Silent: s.Silent,
		})
	}
	return answer, nil
}
