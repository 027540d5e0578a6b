package service

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Record implements membership.Calls.
func (p *Peers) Record(ctx context.Context, server string, swap *membership.Swap) (record cluster.Record, err error) {
	call := &pb.ClusterRecord{}
	if swap != nil { // marshaling a cluster.Record cannot fail
		call.From, _ = json.Marshal(swap.From)
		call.To, _ = json.Marshal(swap.To)
	}
	a, err := p.call(ctx, server, &pb.PeerCall{Call: &pb.PeerCall_Record{Record: call}})
	if err != nil {
		return record, err
	}
	err = json.Unmarshal(a.Record, &record)
	return record, err
}

// handleClusterRecord responds to a request that another member sent with Peers.Record, to read or swap the cluster
// record.
func (a *peerHandler) handleClusterRecord(ctx context.Context, call *pb.ClusterRecord) (*pb.PeerAnswer, error) {
	var swap *membership.Swap
	if len(call.GetTo()) > 0 {
		swap = &membership.Swap{}
		if json.Unmarshal(call.From, &swap.From) != nil || json.Unmarshal(call.To, &swap.To) != nil {
			return nil, lease.ErrUnknownOutcome
		}
	}
	record, err := a.members.RelayRecord(ctx, swap)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", lease.ErrUnknownOutcome, err)
	}
	text, err := json.Marshal(record)
	return &pb.PeerAnswer{Record: text}, err
}
