package client

import (
	"container/list"
	"context"
	"sync"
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

// renewCall is a renewal in flight. If there is a link (a multiplexed connection) to the member, the first attempt
// uses no goroutine, and nearly always succeeds in time. Everything else happens in Client.hedge.
type renewCall struct {
	renewal.Request
	client  *Client
	task    *async.Task
	entry   *list.Element // for Client.unregister
	began   time.Time
	timeout time.Duration // the caller's timeout; 0 for none
	plan    hedgePlan
	done    func(lease.Grant, error)

	// The first attempt, if it uses a link.
	member     *member
	link       renewalLink
	attempt    *async.Task
	hedgeTimer async.Timeout // fires when the first hedge is due
	sentAt     lease.Anchor
	dequeued   atomic.Bool // it has left the backlog, to be sent or because it was canceled

	mu          sync.Mutex
	firstDone   bool             // the first attempt has a result
	firstResult chan renewResult // receives that result; nil unless the attempt was slow
}

// startRenew is a renewal.StartFunc. A timeout of 0 means that the caller has no deadline.
func (c *Client) startRenew(t *async.Task, g lease.Grant, ttl, timeout time.Duration, done func(lease.Grant, error)) {
	r := &renewCall{Request: renewal.Request{Name: g.Name, Owner: g.Owner, Token: g.Token, TTL: ttl}, client: c, task: t, done: done}
	err := lease.CheckRenew(g, ttl, c.limits)
	if err == nil {
		r.entry, err = c.register(t.Context(), r.spec(), t)
	}
	if err != nil {
		done(lease.Grant{}, err)
		return
	}
	r.began, r.timeout, r.plan = time.Now(), timeout, c.planHedges(timeout)
	m := c.members.first()
	r.link, _ = m.lease.(renewalLink)
	if r.link == nil || !r.link.HasRenewalLink() {
		r.continueWith(nil)
		return
	}
	r.member, r.attempt = m, t.Child()
	r.hedgeTimer = c.timeouts.Start((*slowRenewal)(r), r.plan.delay)
	c.backlog.sendOrQueue(r)
}

func (r *renewCall) spec() callSpec {
	return callSpec{operation: "renew lease", name: r.Name, class: classRenew}
}

// send sends the first attempt, for which the caller has acquired the member's semaphore.
func (r *renewCall) send() {
	left := r.plan.attemptLimit()
	if r.timeout > 0 {
		left = min(left, r.timeout)
	}
	left -= time.Since(r.began)
	r.sentAt = lease.NewAnchor() // before the request can leave (rule 6)
	r.link.StartRenew(r.attempt, r.Request, max(left-deadlineMargin(left), 1), r.handleResponse)
}

// handleResponse handles the response to the first attempt. It runs on the goroutine that reads the link.
func (r *renewCall) handleResponse(wantedBy string, err error) {
	<-r.member.inFlight[classRenew]
	switch {
	case err == nil:
		r.finishFirstAttempt(renewResult{attempt{r.member, nil}, r.grant(r.sentAt, wantedBy)})
	case rpc.NotSent(err) && r.attempt.Err() == nil: // the link has ended or is full, but HTTP may work
		r.finishFirstAttempt(renewResult{})
	default:
		r.finishFirstAttempt(renewResult{attempt: attempt{r.member, err}})
	}
}

// finishFirstAttempt handles the result of the first attempt. The zero value means that the attempt does not count.
func (r *renewCall) finishFirstAttempt(res renewResult) {
	r.hedgeTimer.Stop()
	r.mu.Lock()
	r.firstDone = true
	first := r.firstResult
	r.mu.Unlock()
	switch {
	case first != nil:
		first <- res
	case res.member != nil && res.err == nil && !r.client.outage.failing.Load(): // the end of an outage is logged, which may block
		r.finish(res)
	default:
		first = make(chan renewResult, 1)
		first <- res
		r.continueWith(first)
	}
}

// slowRenewal is a renewCall as the target of its timeout.
type slowRenewal renewCall

// Cancel implements async.Canceller. It starts hedging, and leaves the first attempt running.
func (s *slowRenewal) Cancel(error) {
	r := (*renewCall)(s)
	r.mu.Lock()
	ended, first := r.firstDone, make(chan renewResult, 1)
	if !ended {
		r.firstResult = first
	}
	r.mu.Unlock()
	if !ended {
		r.continueWith(first)
	}
}

// continueWith does the rest of the call on a goroutine. first takes the result of the first attempt on a
// link, and is nil if there was none.
func (r *renewCall) continueWith(first <-chan renewResult) {
	r.task.Go(func(ctx context.Context) {
		// The context of a blocking caller has the deadline already, and may have its own cause for it.
		_, limited := ctx.Deadline()
		if !limited && r.timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, r.began.Add(r.timeout))
			defer cancel()
		}
		members := &memberPicker{members: r.client.members, using: [maxHedges]*member{r.member}}
		r.finish(r.client.hedge(ctx, r.plan, r.began, func(ctx context.Context, i int) renewResult {
			var last renewResult
			if i == 0 && first != nil {
				last = r.awaitFirst(ctx, first)
				if last.member == nil {
					members.forget(0)
				}
			}
			return r.retry(ctx, last, func() *member { return members.next(i) })
		}))
	})
}

// awaitFirst returns the result of the first attempt, which it cancels at its limit or when ctx ends.
func (r *renewCall) awaitFirst(ctx context.Context, first <-chan renewResult) renewResult {
	ctx, cancel := context.WithDeadline(ctx, r.began.Add(r.plan.attemptLimit()))
	defer cancel()
	select {
	case res := <-first:
		return res
	case <-ctx.Done():
		r.attempt.Cancel(context.Cause(ctx))
		return <-first
	}
}

// retry is one loop of a hedged renewal. last is the result of its first attempt, if that was already made.
func (r *renewCall) retry(ctx context.Context, last renewResult, pick func() *member) renewResult {
	spec := r.spec()
	spec.pick, spec.attemptLimit = pick, r.plan.attemptLimit()
	req := &pb.RenewRequest{Name: r.Name, Owner: r.Owner, Token: r.Token, Ttl: durationpb.New(r.TTL)}
	err := r.client.retry(ctx, spec, func(ctx context.Context, m *member) error {
		sentAt := lease.NewAnchor()
		resp, err := m.lease.Renew(ctx, req)
		if err == nil {
			last.member, last.grant = m, r.grant(sentAt, resp.GetWantedBy())
		}
		return err
	}, last.attempt)
	last.err = err
	return last
}

// grant returns the result of a successful attempt that was sent at the time sentAt.
func (r *renewCall) grant(sentAt lease.Anchor, wantedBy string) lease.Grant {
	return sentAt.Grant(r.Name, r.Owner, r.Token, r.TTL, 0).WithWanted(wantedBy)
}

func (r *renewCall) finish(res renewResult) {
	r.client.unregister(r.entry)
	r.done(res.grant, res.err)
}
