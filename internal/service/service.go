package service

import (
	"context"
	"io"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/access"
	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/dispatch"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Node is the part of raftlease.Node that the services expose.
type Node interface {
	lease.Watcher
	GetStale(ctx context.Context, name string) (lease.Record, uint64, error)
	Status() cluster.Status
	RemoveMember(ctx context.Context, id string) error
	Transfer(ctx context.Context, to string) (leader string, err error)
	SaveSnapshot(ctx context.Context, w io.Writer) error
}

// Backend is what the services need from a node. Requests for the leader go straight to Calls; Node
// serves only local reads and administration.
type Backend struct {
	Node    Node
	Calls   *dispatch.Dispatcher
	Guard   *access.Guard
	Members *membership.Membership
	Closing <-chan struct{} // closed when the node begins to stop

	// State returns the node's own copy of the replicated state.
	State func(context.Context) (*state.Snapshot, error)
	// History is raftlease.Node.History for the leases that show accepts.
	History func(ctx context.Context, name string, within time.Duration, show func(name string) bool) ([]lease.Holding, error)
}

// Config returns the services of a node.
func Config(b Backend) rpc.ServerConfig {
	n := &guardedBackend{b}
	members := &membersDigest{members: func() []cluster.Member { return b.Node.Status().Members }, closing: b.Closing}
	return rpc.ServerConfig{Lease: leaseService{n}, Start: leaseService{n}.start, Cluster: clusterService{n, members}, Peer: peerService{b.Members}, ClusterID: b.Members.Origin}
}

// defaultCallTimeout limits a call without a deadline, so that a client that forgot one cannot keep it open forever.
const defaultCallTimeout = 30 * time.Second

func withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultCallTimeout)
}

// toRPCError converts an error into the form that a client receives. It returns nil for nil.
func toRPCError(err error) error {
	if err == nil {
		return nil
	}
	return rpc.Error(wire.Detail(err), err.Error())
}

// leaseService implements LeaseService, through which clients use a node as a lease store.
type leaseService struct{ backend *guardedBackend }

// do executes r, within defaultCallTimeout unless ctx has a deadline.
func (s leaseService) do(ctx context.Context, r granter.Request) (granter.Answer, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	a, err := execute(ctx, s.backend, r)
	return a, toRPCError(err)
}

// execute executes r, and waits for the result or until ctx ends.
func execute(ctx context.Context, n *guardedBackend, r granter.Request) (granter.Answer, error) {
	return async.Wait(ctx, func(t *async.Task, done func(granter.Answer, error)) { n.start(t, r, done) })
}

func (s leaseService) AcquireAll(ctx context.Context, req *pb.AcquireAllRequest) (*pb.AcquireAllResponse, error) {
	a, err := s.do(ctx, granter.Request{Verb: granter.AcquireAll, Names: req.Names, Owner: req.Owner, TTL: req.Ttl.AsDuration()})
	return &pb.AcquireAllResponse{Tokens: a.Tokens, Ttl: durationpb.New(a.TTL)}, err
}

func (s leaseService) Put(ctx context.Context, req *pb.PutRequest) (*pb.PutResponse, error) {
	_, err := s.do(ctx, granter.Request{
		Verb: granter.Put, Name: req.Name, Owner: req.Owner, Token: req.Token, Data: req.Data,
		Order: granter.Order{Writer: req.Writer, Number: req.Number},
	})
	return &pb.PutResponse{}, err
}

func (s leaseService) Get(ctx context.Context, req *pb.GetRequest) (*pb.GetResponse, error) {
	if req.Stale {
		r, index, err := s.backend.getStale(ctx, req.Name)
		return &pb.GetResponse{Lease: wire.Lease(r), AppliedIndex: index}, toRPCError(err)
	}
	a, err := s.do(ctx, granter.Request{Verb: granter.Get, Name: req.Name})
	if err != nil {
		return nil, err
	}
	return &pb.GetResponse{Lease: wire.Lease(a.Records[0]), AppliedIndex: a.Index}, nil
}

func (s leaseService) List(ctx context.Context, req *pb.ListRequest) (*pb.ListResponse, error) {
	var a granter.Answer
	var err error
	if req.Stale {
		a, err = s.backend.pageStale(ctx, req.Prefix, req.After)
		err = toRPCError(err)
	} else {
		a, err = s.do(ctx, granter.Request{Verb: granter.List, Name: req.Prefix, After: req.After})
	}
	return &pb.ListResponse{Leases: wire.Leases(a.Records), More: a.More, AppliedIndex: a.Index}, err
}

func (s leaseService) Waiters(ctx context.Context, req *pb.WaitersRequest) (*pb.WaitersResponse, error) {
	a, err := s.do(ctx, granter.Request{Verb: granter.Waiters, Name: req.Name})
	return &pb.WaitersResponse{Waiting: wire.WaitingMessages(a.Waiting)}, err
}

func (s leaseService) History(ctx context.Context, req *pb.HistoryRequest) (*pb.HistoryResponse, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	hs, err := s.backend.history(ctx, req.Name, req.Within.AsDuration())
	return &pb.HistoryResponse{Holdings: wire.HoldingMessages(hs)}, toRPCError(err)
}

func (s leaseService) Watch(ctx context.Context, req *pb.WatchRequest, to *connect.ServerStream[pb.WatchResponse]) error {
	after, id := req.After, s.backend.Node.Status().Cluster
	if req.ClusterId != "" && req.ClusterId != id {
		after = 0
	}
	return toRPCError(s.backend.watch(ctx, req.Prefix, after, func(e lease.Event) error {
		if id == "" { // the node has joined its cluster since the call began
			id = s.backend.Node.Status().Cluster
		}
		m := wire.WatchResponse(e)
		m.ClusterId = id
		return to.Send(m)
	}))
}

// clusterService implements ClusterService, through which operators inspect and change the cluster.
type clusterService struct {
	backend *guardedBackend
	digest  *membersDigest
}

func (s clusterService) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	st := s.backend.Node.Status()
	if st.RulesFault != "" && !rpc.Caller(ctx).Operates() {
		st.RulesFault = "the access rules file is invalid; only operators can see the details" // the details name leases
	}
	res := &pb.StatusResponse{
		Id: st.ID, ClusterId: st.Cluster, Address: st.Address, State: st.State, LeaderId: st.Leader,
		LeaderAddress: st.LeaderAddress, Term: st.Term, AppliedIndex: st.AppliedIndex, CommitIndex: st.CommitIndex,
		LastIndex: st.LastIndex, Leases: uint64(st.Leases), NextToken: st.NextToken, Version: st.Version, Owner: st.Owner,
		Waiting: st.Waiting, Rules: st.Rules, RulesFault: st.RulesFault, Warnings: warningsToProto(st.Warnings),
	}
	if !st.CertificateExpiry.IsZero() {
		res.CertificateExpiry = timestamppb.New(st.CertificateExpiry)
	}
	if st.HasContact {
		res.LastContact = durationpb.New(st.LastContact)
	}
	for _, l := range st.Limits {
		res.Limits = append(res.Limits, &pb.Limit{Of: l.Of, Used: uint64(l.Used), Most: uint64(l.Most)})
	}
	for _, m := range st.Members {
		one := &pb.Member{Id: m.ID, Address: m.Address, Server: m.Server, Voter: m.Voter, Leader: m.Leader, Problem: m.Problem, Machine: m.Machine, Zone: m.Zone}
		if m.Silent > 0 {
			one.Silent = durationpb.New(m.Silent)
		}
		res.Members = append(res.Members, one)
	}
	return res, nil
}

// Follow is a long poll for changes of the members. A client that keeps a call open learns of replaced members at once,
// and gets the current members when this node stops, however quickly the nodes are replaced.
func (s clusterService) Follow(ctx context.Context, req *pb.FollowRequest) (*pb.FollowResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, defaultCallTimeout)
	defer cancel()
	members := s.digest.awaitChange(ctx, req.Members)
	status, err := s.Status(ctx, nil)
	return &pb.FollowResponse{Members: members, Status: status}, err
}

func (s clusterService) RemoveMember(ctx context.Context, req *pb.RemoveMemberRequest) (*pb.RemoveMemberResponse, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	return &pb.RemoveMemberResponse{}, toRPCError(s.backend.Node.RemoveMember(ctx, req.Id))
}

func (s clusterService) Transfer(ctx context.Context, req *pb.TransferRequest) (*pb.TransferResponse, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	leader, err := s.backend.Node.Transfer(ctx, req.To)
	return &pb.TransferResponse{LeaderId: leader}, toRPCError(err)
}

func (s clusterService) Break(ctx context.Context, req *pb.BreakRequest) (*pb.BreakResponse, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	a, err := execute(ctx, s.backend, granter.Request{Verb: granter.Break, Name: req.Name, Token: req.Token})
	if err != nil {
		return nil, toRPCError(err)
	}
	return &pb.BreakResponse{Owner: a.Records[0].Owner, Token: a.Records[0].Token}, nil
}

// Handover blocks until the holder releases the lease. Only the client's deadline limits it.
func (s clusterService) Handover(ctx context.Context, req *pb.HandoverRequest) (*pb.HandoverResponse, error) {
	a, err := execute(ctx, s.backend, granter.Request{Verb: granter.Handover, Name: req.Name, Owner: req.To})
	return &pb.HandoverResponse{Token: a.Token}, toRPCError(err)
}

// Snapshot streams a backup. It has no timeout, because the client sets the pace.
func (s clusterService) Snapshot(ctx context.Context, _ *pb.SnapshotRequest, to *connect.ServerStream[pb.SnapshotResponse]) error {
	return toRPCError(s.backend.Node.SaveSnapshot(ctx, snapshotWriter{to}))
}

// snapshotWriter sends each write as one message.
type snapshotWriter struct {
	stream *connect.ServerStream[pb.SnapshotResponse]
}

// Write implements io.Writer.
func (p snapshotWriter) Write(b []byte) (int, error) {
	return len(b), p.stream.Send(&pb.SnapshotResponse{Data: b})
}

// peerService implements PeerService, which responds to discovery probes.
type peerService struct{ members *membership.Membership }

func (g peerService) Hello(ctx context.Context, req *pb.HelloRequest) (*pb.HelloResponse, error) {
	return respondToProbe(ctx, g.members, req), nil
}
