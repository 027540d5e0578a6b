package service

import (
	"context"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/deprecated"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

func (s operators) AddMember(_ context.Context, req *pb.AddMemberRequest) (*pb.AddMemberResponse, error) {
	return &pb.AddMemberResponse{}, failed(deprecated.AddMember(req.Id, req.Address, s.knownMembers))
}

func (s operators) Promote(_ context.Context, req *pb.PromoteRequest) (*pb.PromoteResponse, error) {
	return &pb.PromoteResponse{}, failed(deprecated.Promote(req.Id, s.knownMembers))
}

func (s operators) knownMembers() ([]cluster.Member, error) { return s.n.Node.Status().Members, nil }
