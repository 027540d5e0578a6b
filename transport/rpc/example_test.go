package rpc_test

import (
	"context"
	"fmt"
	"log"

	"github.com/raftlease/raftlease/transport"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// alwaysHeld is a lease service that refuses every acquire.
type alwaysHeld struct {
	raftleasev1connect.UnimplementedLeaseServiceHandler
}

func (alwaysHeld) Acquire(_ context.Context, req *pb.AcquireRequest) (*pb.AcquireResponse, error) {
	detail := &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_HELD, Name: req.GetName(), Owner: "worker-1"}
	return nil, rpc.Error(detail, "the lease is held")
}

// A server refuses a call, and the client reads the structured error.
func Example() {
	mux, err := transport.Listen(transport.Config{Addr: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer mux.Close()
	ctx := context.Background()
	server := rpc.NewServer(rpc.ServerConfig{
		Lease:   alwaysHeld{},
		Cluster: raftleasev1connect.UnimplementedClusterServiceHandler{},
		Peer:    raftleasev1connect.UnimplementedPeerServiceHandler{},
	})
	go server.Serve(mux.HTTP())
	defer server.Close(ctx)

	clients := rpc.NewClients(transport.TCP().Dial)
	defer clients.Close()
	_, err = clients.Lease(mux.Addr().String()).Acquire(ctx, &pb.AcquireRequest{Name: "orders", Owner: "worker-2"})
	detail := rpc.Detail(err)
	fmt.Println(detail.GetCode(), "by", detail.GetOwner())
	// Output: ERROR_CODE_HELD by worker-1
}
