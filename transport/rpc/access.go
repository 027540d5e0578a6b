package rpc

import (
	"context"
	"net/http"
	"strings"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
	"github.com/raftlease/raftlease/transport/secure"
)

// needed is what a caller has to be for a procedure. Clients may follow the
// members, and look at the Status.
func needed(path string) secure.Role {
	switch {
	case path == raftleasev1connect.ClusterServiceStatusProcedure, path == raftleasev1connect.ClusterServiceFollowProcedure,
		strings.HasPrefix(path, "/"+raftleasev1connect.LeaseServiceName+"/"), path == linkPath:
		return secure.Client
	case strings.HasPrefix(path, "/"+raftleasev1connect.ClusterServiceName+"/"):
		return secure.Operator
	}
	return secure.Member
}

// Caller returns who has sent the request that ctx belongs to: what was proved on its connection,
// and nothing that is in the request. Whoever is not known is a Stranger.
func Caller(ctx context.Context) secure.Peer {
	if c, ok := ctx.Value(callerKey{}).(*caller); ok {
		return secure.PeerOf(c.conn)
	}
	return secure.Peer{Doubt: "it came over no connection"}
}

// mayCall returns nil if the caller of r has proved enough for what it asks for.
func mayCall(r *http.Request) error {
	p, want := Caller(r.Context()), needed(r.URL.Path)
	if p.Role >= want {
		return nil
	}
	allowed := want.Noun() + " for " + r.URL.Path
	return Error(&pb.ErrorDetail{
		Code: pb.ErrorCode_ERROR_CODE_DENIED, Faults: []*pb.Fault{{Field: "caller", Value: p.Noun(), Allowed: allowed}},
	}, "not allowed: caller is "+p.Noun()+", want "+allowed)
}
