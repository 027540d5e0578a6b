package service

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// The calls of holders come over links and over HTTP. They are written once, for links.

func (s leases) Acquire(ctx context.Context, req *pb.AcquireRequest) (*pb.AcquireResponse, error) {
	return overHTTP[*pb.AcquireResponse](ctx, s, req)
}

func (s leases) Renew(ctx context.Context, req *pb.RenewRequest) (*pb.RenewResponse, error) {
	return overHTTP[*pb.RenewResponse](ctx, s, req)
}

func (s leases) Release(ctx context.Context, req *pb.ReleaseRequest) (*pb.ReleaseResponse, error) {
	return overHTTP[*pb.ReleaseResponse](ctx, s, req)
}

func overHTTP[Response proto.Message](ctx context.Context, s leases, req proto.Message) (Response, error) {
	res, err := async.Wait(ctx, func(t *async.Task, done func(proto.Message, error)) { s.start(t, rpc.Timeout(ctx), req, done) })
	return res.(Response), err
}

// start is rpc.ServerConfig.Start.
func (s leases) start(t *async.Task, timeout time.Duration, request proto.Message, done func(proto.Message, error)) {
	switch req := request.(type) {
	case *pb.AcquireRequest:
		r := granter.Request{Verb: granter.Acquire, Name: req.Name, Owner: req.Owner, TTL: req.Ttl.AsDuration(), Wait: req.Wait}
		start := s.within
		if r.Wait {
			start = s.wait
		}
		start(t, timeout, r, func(a granter.Answer, err error) {
			done(&pb.AcquireResponse{Token: a.Token, Ttl: durationpb.New(a.TTL), Parked: durationpb.New(a.Parked)}, failed(err))
		})
	case *pb.RenewRequest:
		s.startRenew(t, timeout, req, done)
	case *pb.ReleaseRequest:
		r := granter.Request{Verb: granter.Release, Name: req.Name, Owner: req.Owner, Token: req.Token, Data: []byte(req.Outcome)}
		s.within(t, timeout, r, func(_ granter.Answer, err error) { done(&pb.ReleaseResponse{}, failed(err)) })
	default:
		panic(fmt.Sprintf("service: a link carries no %T", request))
	}
}

// renewed is the response to nearly every renewal. It is shared, so nobody may modify it.
var renewed = &pb.RenewResponse{}

// startRenew is within for a renewal, which shares its timer with those that arrive with it.
func (s leases) startRenew(t *async.Task, timeout time.Duration, req *pb.RenewRequest, done func(proto.Message, error)) {
	late := s.n.Calls.LimitRenewal(t, cmp.Or(timeout, callLimit))
	s.n.start(t, renewal(req), func(a granter.Answer, err error) {
		late.Stop()
		res := renewed
		if a.WantedBy != "" {
			res = &pb.RenewResponse{WantedBy: a.WantedBy}
		}
		done(res, failed(err))
	})
}

// within starts r, and cancels t after timeout; 0 stands for callLimit.
func (s leases) within(t *async.Task, timeout time.Duration, r granter.Request, done func(granter.Answer, error)) {
	late := time.AfterFunc(cmp.Or(timeout, callLimit), func() { t.Cancel(context.DeadlineExceeded) })
	s.n.start(t, r, func(a granter.Answer, err error) {
		late.Stop()
		done(a, err)
	})
}

// lastLook is the time left of a wait in which to see who has the lease.
const lastLook = 500 * time.Millisecond

// wait waits in line for as long as timeout allows, 0 for ever. When that was not long enough it says who
// has the lease. That does not say that the wait had no effect: its grant may be on its way into the log.
func (s leases) wait(t *async.Task, timeout time.Duration, r granter.Request, done func(granter.Answer, error)) {
	if timeout == 0 {
		s.n.start(t, r, done)
		return
	}
	look := min(timeout/4+1, lastLook)
	until, name, owner := time.Now().Add(timeout-look), r.Name, r.Owner
	s.within(t.Child(), max(timeout-look, 1), r, func(a granter.Answer, err error) {
		if err == nil || time.Now().Before(until) || t.Err() != nil {
			done(a, err)
			return
		}
		s.within(t, look, granter.Request{Verb: granter.Get, Name: name}, func(now granter.Answer, noAnswer error) {
			if noAnswer == nil && now.Records[0].Held() && now.Records[0].Owner != owner {
				l := now.Records[0]
				err = &lease.HeldError{Name: l.Name, Owner: l.Owner, Token: l.Token, Remaining: l.Remaining}
			}
			done(granter.Answer{}, err)
		})
	})
}

func renewal(req *pb.RenewRequest) granter.Request {
	return granter.Request{Verb: granter.Renew, Name: req.GetName(), Owner: req.GetOwner(), Token: req.GetToken(), TTL: req.GetTtl().AsDuration()}
}

// batchStep is how many renewals of a batch begin at a time. Those of other holders come in between (G8).
const batchStep = 64

// RenewMany starts renewals without waiting for earlier ones, so that they share confirm rounds. It is for
// clients without a link.
func (s leases) RenewMany(ctx context.Context, req *pb.RenewManyRequest) (*pb.RenewManyResponse, error) {
	if n := len(req.Renewals); n > wire.MaxRenewals {
		var f lease.Faults
		f.Add("renewals", n, fmt.Sprintf("at most %d in one message", wire.MaxRenewals))
		return nil, failed(f.Err())
	}
	ctx, cancel := limited(ctx)
	defer cancel()
	res := &pb.RenewManyResponse{Results: make([]*pb.RenewResult, len(req.Renewals))}
	tasks := make([]*async.Task, len(req.Renewals))
	var open sync.WaitGroup
	open.Add(len(tasks))
	for i, r := range req.Renewals {
		if i > 0 && i%batchStep == 0 {
			time.Sleep(time.Millisecond)
		}
		tasks[i] = async.New(ctx)
		s.n.start(tasks[i], renewal(r), func(a granter.Answer, err error) {
			defer open.Done()
			res.Results[i] = &pb.RenewResult{Renewed: &pb.RenewResponse{WantedBy: a.WantedBy}}
			if err != nil {
				res.Results[i] = &pb.RenewResult{Error: wire.Detail(err)}
			}
		})
	}
	defer context.AfterFunc(ctx, func() {
		for _, t := range tasks {
			t.Cancel(context.Cause(ctx))
		}
	})()
	open.Wait()
	return res, nil
}
