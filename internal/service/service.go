package service

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Node is what the services are about.
type Node interface {
	lease.Watcher
	// Do carries out r at the leader, after it has checked the arguments.
	Do(ctx context.Context, r granter.Request) (granter.Answer, error)
	GetStale(ctx context.Context, name string) (lease.Record, uint64, error)
	// PageStale is a page of what the node itself knows.
	PageStale(ctx context.Context, prefix, after string) (granter.Answer, error)
	// History is what the node itself knows of the past.
	History(ctx context.Context, name string, within time.Duration) ([]lease.Holding, error)
	Status() cluster.Status
	RemoveMember(ctx context.Context, id string) error
	Transfer(ctx context.Context, to string) (leader string, err error)
	// Closing is closed when the node begins to stop.
	Closing() <-chan struct{}
	SaveSnapshot(ctx context.Context, w io.Writer) error
}

// Config returns the services of n, whose place in its cluster m knows.
func Config(n Node, m *membership.Membership) rpc.ServerConfig {
	members := &digest{members: func() []cluster.Member { return n.Status().Members }, closing: n.Closing()}
	return rpc.ServerConfig{Lease: leases{n}, Cluster: operators{n, members}, Peer: greeter{m}, ClusterID: m.Origin}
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
type leases struct{ n Node }

// do carries out r within callLimit.
func (s leases) do(ctx context.Context, r granter.Request) (granter.Answer, error) {
	ctx, cancel := limited(ctx)
	defer cancel()
	a, err := s.n.Do(ctx, r)
	return a, failed(err)
}

// lastLook is the time left of a wait in which to see who has the lease.
const lastLook = 500 * time.Millisecond

// wait waits in line for as long as the deadline of ctx allows. When that was not long enough it says who
// has the lease.
func (s leases) wait(ctx context.Context, r granter.Request) (granter.Answer, error) {
	waiting, cancel := context.WithCancel(ctx)
	if at, ok := ctx.Deadline(); ok {
		waiting, cancel = context.WithDeadline(ctx, at.Add(-min(time.Until(at)/4, lastLook)))
	}
	defer cancel()
	a, err := s.n.Do(waiting, r)
	if err == nil || waiting.Err() == nil || ctx.Err() != nil {
		return a, err
	}
	now, noAnswer := s.n.Do(ctx, granter.Request{Verb: granter.Get, Name: r.Name})
	if noAnswer == nil && now.Records[0].Held() && now.Records[0].Owner != r.Owner {
		l := now.Records[0]
		err = &lease.HeldError{Name: l.Name, Owner: l.Owner, Token: l.Token, Remaining: l.Remaining}
	}
	return a, err
}

// Acquire waits as long as the client's deadline allows, if it is to wait.
func (s leases) Acquire(ctx context.Context, req *pb.AcquireRequest) (*pb.AcquireResponse, error) {
	r := granter.Request{Verb: granter.Acquire, Name: req.Name, Owner: req.Owner, TTL: req.Ttl.AsDuration(), Wait: req.Wait}
	var a granter.Answer
	var err error
	if r.Wait {
		a, err = s.wait(ctx, r)
		err = failed(err)
	} else {
		a, err = s.do(ctx, r)
	}
	return &pb.AcquireResponse{Token: a.Token, Ttl: durationpb.New(a.TTL), Parked: durationpb.New(a.Parked)}, err
}

func (s leases) AcquireAll(ctx context.Context, req *pb.AcquireAllRequest) (*pb.AcquireAllResponse, error) {
	a, err := s.do(ctx, granter.Request{Verb: granter.AcquireAll, Names: req.Names, Owner: req.Owner, TTL: req.Ttl.AsDuration()})
	return &pb.AcquireAllResponse{Tokens: a.Tokens, Ttl: durationpb.New(a.TTL)}, err
}

func renewal(req *pb.RenewRequest) granter.Request {
	return granter.Request{Verb: granter.Renew, Name: req.GetName(), Owner: req.GetOwner(), Token: req.GetToken(), TTL: req.GetTtl().AsDuration()}
}

func (s leases) Renew(ctx context.Context, req *pb.RenewRequest) (*pb.RenewResponse, error) {
	a, err := s.do(ctx, renewal(req))
	return &pb.RenewResponse{WantedBy: a.WantedBy}, err
}

// RenewMany renews all at once, so that they share a confirm round.
func (s leases) RenewMany(ctx context.Context, req *pb.RenewManyRequest) (*pb.RenewManyResponse, error) {
	if n := len(req.Renewals); n > wire.MaxRenewals {
		var f lease.Faults
		f.Add("renewals", n, fmt.Sprintf("at most %d in one message", wire.MaxRenewals))
		return nil, failed(f.Err())
	}
	ctx, cancel := limited(ctx)
	defer cancel()
	res := &pb.RenewManyResponse{Results: make([]*pb.RenewResult, len(req.Renewals))}
	var wg sync.WaitGroup
	for i, r := range req.Renewals {
		wg.Go(func() {
			a, err := s.n.Do(ctx, renewal(r))
			res.Results[i] = &pb.RenewResult{Renewed: &pb.RenewResponse{WantedBy: a.WantedBy}}
			if err != nil {
				res.Results[i] = &pb.RenewResult{Error: wire.Detail(err)}
			}
		})
	}
	wg.Wait()
	return res, nil
}

func (s leases) Release(ctx context.Context, req *pb.ReleaseRequest) (*pb.ReleaseResponse, error) {
	_, err := s.do(ctx, granter.Request{Verb: granter.Release, Name: req.Name, Owner: req.Owner, Token: req.Token})
	return &pb.ReleaseResponse{}, err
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
		r, index, err := s.n.GetStale(ctx, req.Name)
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
		a, err = s.n.PageStale(ctx, req.Prefix, req.After)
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
	hs, err := s.n.History(ctx, req.Name, req.Within.AsDuration())
	return &pb.HistoryResponse{Holdings: wire.HoldingMessages(hs)}, failed(err)
}

func (s leases) Watch(ctx context.Context, req *pb.WatchRequest, to *connect.ServerStream[pb.WatchResponse]) error {
	after, id := req.After, s.n.Status().Cluster
	if req.ClusterId != "" && req.ClusterId != id {
		after = 0
	}
	return failed(s.n.Watch(ctx, req.Prefix, after, func(e lease.Event) error {
		if id == "" { // it has come into its cluster meanwhile
			id = s.n.Status().Cluster
		}
		m := wire.WatchResponse(e)
		m.ClusterId = id
		return to.Send(m)
	}))
}

// operators lets people look at the cluster and change it.
type operators struct {
	n       Node
	members *digest
}

func (s operators) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	st := s.n.Status()
	if st.RulesFault != "" && !rpc.Caller(ctx).Operates() {
		st.RulesFault = "the access rules have a mistake, which operators are told" // it names leases
	}
	res := &pb.StatusResponse{
		Id: st.ID, ClusterId: st.Cluster, Address: st.Address, State: st.State, LeaderId: st.Leader,
		LeaderAddress: st.LeaderAddress, Term: st.Term, AppliedIndex: st.AppliedIndex, CommitIndex: st.CommitIndex,
		LastIndex: st.LastIndex, Leases: uint64(st.Leases), NextToken: st.NextToken, Version: st.Version, Owner: st.Owner,
		Waiting: st.Waiting, Rules: st.Rules, RulesFault: st.RulesFault,
	}
	if st.HasContact {
		res.LastContact = durationpb.New(st.LastContact)
	}
	for _, l := range st.Limits {
		res.Limits = append(res.Limits, &pb.Limit{Of: l.Of, Used: uint64(l.Used), Most: uint64(l.Most)})
	}
	for _, m := range st.Members {
		one := &pb.Member{Id: m.ID, Address: m.Address, Server: m.Server, Voter: m.Voter, Leader: m.Leader}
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
	return &pb.RemoveMemberResponse{}, failed(s.n.RemoveMember(ctx, req.Id))
}

func (s operators) Transfer(ctx context.Context, req *pb.TransferRequest) (*pb.TransferResponse, error) {
	ctx, cancel := limited(ctx)
	defer cancel()
	leader, err := s.n.Transfer(ctx, req.To)
	return &pb.TransferResponse{LeaderId: leader}, failed(err)
}

func (s operators) Break(ctx context.Context, req *pb.BreakRequest) (*pb.BreakResponse, error) {
	ctx, cancel := limited(ctx)
	defer cancel()
	a, err := s.n.Do(ctx, granter.Request{Verb: granter.Break, Name: req.Name, Token: req.Token})
	if err != nil {
		return nil, failed(err)
	}
	return &pb.BreakResponse{Owner: a.Records[0].Owner, Token: a.Records[0].Token}, nil
}

// Handover takes as long as the holder takes to finish: only the client's
// deadline bounds it.
func (s operators) Handover(ctx context.Context, req *pb.HandoverRequest) (*pb.HandoverResponse, error) {
	a, err := s.n.Do(ctx, granter.Request{Verb: granter.Handover, Name: req.Name, Owner: req.To})
	return &pb.HandoverResponse{Token: a.Token}, failed(err)
}

// Snapshot takes as long as the client takes to read.
func (s operators) Snapshot(ctx context.Context, _ *pb.SnapshotRequest, to *connect.ServerStream[pb.SnapshotResponse]) error {
	return failed(s.n.SaveSnapshot(ctx, parts{to}))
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
