package client

import (
	"container/list"
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/renewal"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

func init() {
	renewal.Register(func(c *Client) renewal.Starter[lease.Grant] {
		return renewal.Starter[lease.Grant]{Start: c.startRenew, Schedule: &c.schedule}
	})
}

// Renew extends g to at least ttl from now and returns the grant with its new deadline. It returns a
// [*lease.LostError] if g is no longer the current grant. See [lease.Store].
func (c *Client) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	return async.Wait(ctx, func(t *async.Task, done func(lease.Grant, error)) {
		c.startRenew(t, g, ttl, rpc.Timeout(ctx), done)
	})
}

// renewalLink is the part of the result of rpc.Cluster.Lease that renews without blocking.
type renewalLink interface {
	HasRenewalLink() bool
	StartRenew(t *async.Task, r renewal.Request, timeout time.Duration, done func(wantedBy string, err error))
}

// renewCall is a renewal in flight. If there is a link to the member, its first attempt uses no goroutine,
// and nearly always succeeds. Everything else happens in Client.repeat, as for any other call.
type renewCall struct {
	renewal.Request
	client   *Client
	task     *async.Task
	entry    *list.Element // for Client.unregister
	deadline time.Time     // of the caller; zero for none
	done     func(lease.Grant, error)

	// The first attempt.
	member   *member
	link     renewalLink
	attempt  *async.Task
	late     async.Timeout // of attempt
	answerBy time.Time     // when the client stops waiting for this member
	dequeued atomic.Bool   // it has left the backlog, to be sent or because it was canceled
	anchor   lease.Anchor
}

// startRenew is a renewal.StartFunc. A timeout of 0 means that the caller has no deadline.
func (c *Client) startRenew(t *async.Task, g lease.Grant, ttl, timeout time.Duration, done func(lease.Grant, error)) {
	r := &renewCall{Request: renewal.Request{Name: g.Name, Owner: g.Owner, Token: g.Token, TTL: ttl}, client: c, task: t, done: done}
	err := lease.CheckRenew(g, ttl, c.limits)
	if err == nil {
		r.entry, err = c.register(t.Context(), r.call(), t)
	}
	if err != nil {
		done(lease.Grant{}, err)
		return
	}
	now := time.Now()
	if timeout > 0 {
		r.deadline = now.Add(timeout)
	}
	r.member = c.members.first()
	r.link, _ = r.member.lease.(renewalLink)
	if r.link == nil || !r.link.HasRenewalLink() {
		r.repeat(attempt{}, lease.Grant{})
		return
	}
	limit := c.attemptLimit(r.call(), timeout)
	r.answerBy = now.Add(limit)
	if timeout > 0 && timeout < limit {
		r.answerBy = r.deadline
	}
	r.attempt = t.Child()
	r.late = c.timeouts.Start(r.attempt, limit)
	c.backlog.sendInTurn(r)
}

func (r *renewCall) call() call { return call{what: "renew lease", name: r.Name, turn: renewTurn} }

// send sends the first attempt, which has taken a turn.
func (r *renewCall) send() {
	left := time.Until(r.answerBy)
	r.anchor = lease.NewAnchor() // before the request can leave (rule 6)
	r.link.StartRenew(r.attempt, r.Request, max(left-earlyBy(left), 1), r.answered)
}

// answered takes the result of the first attempt. It runs on the goroutine that reads the link.
func (r *renewCall) answered(wantedBy string, err error) {
	<-r.member.turns[renewTurn]
	r.late.Stop()
	switch {
	case err != nil && rpc.NotSent(err) && r.attempt.Err() == nil: // the link has ended or is full, but HTTP may work
		r.repeat(attempt{}, lease.Grant{})
	case err != nil:
		r.repeat(attempt{r.member, err}, lease.Grant{})
	case r.client.outage.on.Load(): // its end is logged, and a logger may block
		r.repeat(attempt{r.member, nil}, r.grant(r.anchor, wantedBy))
	default:
		r.finish(r.grant(r.anchor, wantedBy), nil)
	}
}

// repeat continues on a goroutine, after the first attempt if there was one. g is its result if it succeeded.
func (r *renewCall) repeat(first attempt, g lease.Grant) {
	r.task.Go(func(ctx context.Context) {
		// The context of a blocking caller has the deadline already, and may have its own cause for it.
		_, limited := ctx.Deadline()
		if !limited && !r.deadline.IsZero() {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, r.deadline)
			defer cancel()
		}
		req := &pb.RenewRequest{Name: r.Name, Owner: r.Owner, Token: r.Token, Ttl: durationpb.New(r.TTL)}
		err := r.client.repeat(ctx, r.call(), func(ctx context.Context, m *member) error {
			anchor := lease.NewAnchor()
			resp, err := m.lease.Renew(ctx, req)
			if err == nil {
				g = r.grant(anchor, resp.GetWantedBy())
			}
			return err
		}, first)
		r.finish(g, err)
	})
}

// grant returns the result of a successful attempt that was sent at anchor.
func (r *renewCall) grant(anchor lease.Anchor, wantedBy string) lease.Grant {
	return anchor.Grant(r.Name, r.Owner, r.Token, r.TTL, 0).WithWanted(wantedBy)
}

func (r *renewCall) finish(g lease.Grant, err error) {
	r.client.unregister(r.entry)
	r.done(g, err)
}
