package rpc

import (
	"context"
	"net/http"

	"connectrpc.com/connect"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// deprecatedClusterMethods has the two deprecated methods that a ClusterServiceHandler may also implement.
type deprecatedClusterMethods interface {
	AddMember(context.Context, *pb.AddMemberRequest) (*pb.AddMemberResponse, error)
	Promote(context.Context, *pb.PromoteRequest) (*pb.PromoteResponse, error)
}

// handleDeprecated adds the routes AddMember and Promote, if the service has these methods.
func handleDeprecated(mux *http.ServeMux, service raftleasev1connect.ClusterServiceHandler, opts connect.HandlerOption) {
	s, ok := service.(deprecatedClusterMethods)
	if !ok {
		return
	}
	const add, promote = raftleasev1connect.ClusterServiceAddMemberProcedure, raftleasev1connect.ClusterServicePromoteProcedure
	mux.Handle(add, connect.NewUnaryHandlerSimple(add, s.AddMember, opts))
	mux.Handle(promote, connect.NewUnaryHandlerSimple(promote, s.Promote, opts))
}
