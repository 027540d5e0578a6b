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
	n := &guarded{b}
	members := &digest{members: func() []cluster.Member { return b.Node.Status().Members }, closing: b.Closing}
	return rpc.ServerConfig{Lease: leases{n}, Start: leases{n}.start, Cluster: operators{n, members}, Peer: greeter{b.Members}, ClusterID: b.Members.Origin}
}

// callLimit bounds calls that came without a deadline, so that a client that
// forgot one does not keep a call for ever.
const callLimit = 30 * time.Second

func limited(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, callLimit)
}

// failed turns an error into what a client gets.
func failed(err error) error {
	if err == nil {
		return nil
	}
	return rpc.Error(wire.Detail(err), err.Error())
}

// leases lets clients use a node as a lease store.
type leases struct{ n *guarded }

// do carries out r within callLimit.
func (s leases) do(ctx context.Context, r granter.Request) (granter.Answer, error) {
	ctx, cancel := limited(ctx)
	defer cancel()
	a, err := await(ctx, s.n, r)
	return a, failed(err)
}

// await carries out r at n, and waits for the answer or for ctx.
func await(ctx context.Context, n *guarded, r granter.Request) (granter.Answer, error) {
	return async.Wait(ctx, func(t *async.Task, done func(granter.Answer, error)) { n.start(t, r, done) })
}

func (s leases) AcquireAll(ctx context.Context, req *pb.AcquireAllRequest) (*pb.AcquireAllResponse, error) {
	a, err := s.do(ctx, granter.Request{Verb: granter.AcquireAll, Names: req.Names, Owner: req.Owner, TTL: req.Ttl.AsDuration()})
	return &pb.AcquireAllResponse{Tokens: a.Tokens, Ttl: durationpb.New(a.TTL)}, err
}

func (s leases) Put(ctx context.Context, req *pb.PutRequest) (*pb.PutResponse, error) {
	_, err := s.do(ctx, granter.Request{
		Verb: granter.Put, Name: req.Name, Owner: req.Owner, Token: req.Token, Data: req.Data,
		Order: granter.Order{Writer: req.Writer, Number: req.Number},
	})
	return &pb.PutResponse{}, err
}

func (s leases) Get(ctx context.Context, req *pb.GetRequest) (*pb.GetResponse, error) {
	if req.Stale {
		r, index, err := s.n.getStale(ctx, req.Name)
		return &pb.GetResponse{Lease: wire.Lease(r), AppliedIndex: index}, failed(err)
	}
	a, err := s.do(ctx, granter.Request{Verb: granter.Get, Name: req.Name})
	if err != nil {
		return nil, err
	}
	return &pb.GetResponse{Lease: wire.Lease(a.Records[0]), AppliedIndex: a.Index}, nil
}

func (s leases) List(ctx context.Context, req *pb.ListRequest) (*pb.ListResponse, error) {
	var a granter.Answer
	var err error
	if req.Stale {
		a, err = s.n.pageStale(ctx, req.Prefix, req.After)
		err = failed(err)
	} else {
		a, err = s.do(ctx, granter.Request{Verb: granter.List, Name: req.Prefix, After: req.After})
	}
	return &pb.ListResponse{Leases: wire.Leases(a.Records), More: a.More, AppliedIndex: a.Index}, err
}

func (s leases) Waiters(ctx context.Context, req *pb.WaitersRequest) (*pb.WaitersResponse, error) {
	a, err := s.do(ctx, granter.Request{Verb: granter.Waiters, Name: req.Name})
	return &pb.WaitersResponse{Waiting: wire.WaitingMessages(a.Waiting)}, err
}

func (s leases) History(ctx context.Context, req *pb.HistoryRequest) (*pb.HistoryResponse, error) {
	ctx, cancel := limited(ctx)
	defer cancel()
	hs, err := s.n.history(ctx, req.Name, req.Within.AsDuration())
	return &pb.HistoryResponse{Holdings: wire.HoldingMessages(hs)}, failed(err)
}

func (s leases) Watch(ctx context.Context, req *pb.WatchRequest, to *connect.ServerStream[pb.WatchResponse]) error {
	after, id := req.After, s.n.Node.Status().Cluster
	if req.ClusterId != "" && req.ClusterId != id {
		after = 0
	}
	return failed(s.n.watch(ctx, req.Prefix, after, func(e lease.Event) error {
		if id == "" { // it has come into its cluster meanwhile
			id = s.n.Node.Status().Cluster
		}
		m := wire.WatchResponse(e)
		m.ClusterId = id
		return to.Send(m)
	}))
}

// operators lets people look at the cluster and change it.
type operators struct {
	n       *guarded
	members *digest
}

func (s operators) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	st := s.n.Node.Status()
	if st.RulesFault != "" && !rpc.Caller(ctx).Operates() {
		st.RulesFault = "the access rules file is invalid; only operators can see the details" // it names leases
	}
	res := &pb.StatusResponse{
		Id: st.ID, ClusterId: st.Cluster, Address: st.Address, State: st.State, LeaderId: st.Leader,
		LeaderAddress: st.LeaderAddress, Term: st.Term, AppliedIndex: st.AppliedIndex, CommitIndex: st.CommitIndex,
		LastIndex: st.LastIndex, Leases: uint64(st.Leases), NextToken: st.NextToken, Version: st.Version, Owner: st.Owner,
		Waiting: st.Waiting, Rules: st.Rules, RulesFault: st.RulesFault, Warnings: warnings(st.Warnings),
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

// Follow implements ClusterService. A client that keeps a call open hears at once when members
// are replaced, and who they are when this one ends, however fast that goes.
func (s operators) Follow(ctx context.Context, req *pb.FollowRequest) (*pb.FollowResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	members := s.members.await(ctx, req.Members)
	status, err := s.Status(ctx, nil)
	return &pb.FollowResponse{Members: members, Status: status}, err
}

func (s operators) RemoveMember(ctx context.Context, req *pb.RemoveMemberRequest) (*pb.RemoveMemberResponse, error) {
	ctx, cancel := limited(ctx)
	defer cancel()
	return &pb.RemoveMemberResponse{}, failed(s.n.Node.RemoveMember(ctx, req.Id))
}

func (s operators) Transfer(ctx context.Context, req *pb.TransferRequest) (*pb.TransferResponse, error) {
	ctx, cancel := limited(ctx)
	defer cancel()
	leader, err := s.n.Node.Transfer(ctx, req.To)
	return &pb.TransferResponse{LeaderId: leader}, failed(err)
}

func (s operators) Break(ctx context.Context, req *pb.BreakRequest) (*pb.BreakResponse, error) {
	ctx, cancel := limited(ctx)
	defer cancel()
	a, err := await(ctx, s.n, granter.Request{Verb: granter.Break, Name: req.Name, Token: req.Token})
	if err != nil {
		return nil, failed(err)
	}
	return &pb.BreakResponse{Owner: a.Records[0].Owner, Token: a.Records[0].Token}, nil
}

// Handover takes as long as the holder takes to finish: only the client's
// deadline bounds it.
func (s operators) Handover(ctx context.Context, req *pb.HandoverRequest) (*pb.HandoverResponse, error) {
	a, err := await(ctx, s.n, granter.Request{Verb: granter.Handover, Name: req.Name, Owner: req.To})
	return &pb.HandoverResponse{Token: a.Token}, failed(err)
}

// Snapshot takes as long as the client takes to read.
func (s operators) Snapshot(ctx context.Context, _ *pb.SnapshotRequest, to *connect.ServerStream[pb.SnapshotResponse]) error {
	return failed(s.n.Node.SaveSnapshot(ctx, parts{to}))
}

// parts sends what is written to it.
type parts struct {
	to *connect.ServerStream[pb.SnapshotResponse]
}

// Write implements io.Writer.
func (p parts) Write(b []byte) (int, error) {
	return len(b), p.to.Send(&pb.SnapshotResponse{Data: b})
}

// greeter answers whoever wants to know who is here.
type greeter struct{ m *membership.Membership }

func (g greeter) Hello(ctx context.Context, req *pb.HelloRequest) (*pb.HelloResponse, error) {
	return hello(ctx, g.m, req), nil
}
