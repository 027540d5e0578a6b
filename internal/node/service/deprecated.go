package service

import (
	"context"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/network/deprecated"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

func (s clusterService) AddMember(_ context.Context, req *pb.AddMemberRequest) (*pb.AddMemberResponse, error) {
	return &pb.AddMemberResponse{}, toRPCError(deprecated.AddMember(req.Id, req.Address, s.knownMembers))
}

func (s clusterService) Promote(_ context.Context, req *pb.PromoteRequest) (*pb.PromoteResponse, error) {
	return &pb.PromoteResponse{}, toRPCError(deprecated.Promote(req.Id, s.knownMembers))
}

func (s clusterService) knownMembers() ([]cluster.Member, error) {
	return s.backend.Node.Status().Members, nil
}
