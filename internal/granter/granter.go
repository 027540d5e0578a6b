package granter

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// Config is what a Granter stands on. Fields without a default are required.
type Config struct {
	Term  uint64 // the term it serves: the result of its own Epoch command
	Clock clock.Granter
	// Confirm asks the voters whether Term is still the highest term they
	// promised. It returns nil when a majority of the voters of the configuration
	// that was the latest at some moment after the call said so, each in answer to
	// a message sent after the call; it returns within a bounded time, and soon after
	// ctx has ended. One call at a time.
	Confirm func(ctx context.Context) error
	Log     Log
	Quota   Quota
	// Ended tells why a grant that is no longer live ended, if that is known. It
	// is called without any lock held. May be nil.
	Ended   func(token uint64) (lease.Reason, bool)
	Logger  hclog.Logger // Defaults to none
	Metrics *Metrics     // Defaults to some that nobody reads
}

// Granter decides the grants of one term. Safe for concurrent use.
type Granter struct {
	cfg      Config
	log      hclog.Logger
	proposer *proposer
	ctx      context.Context // ends with the term
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	rearm    chan struct{} // capacity 1: the agenda has an earlier first slot
	roundDue chan struct{} // capacity 1: a call waits for a confirm round
	serving  atomic.Bool   // set by TakeOver; machine is set before it
	machine  *state.Machine
	began    time.Duration // when TakeOver was called, set with machine

	mu      sync.Mutex // is never held across a call out or for long
	closed  bool
	slots   map[string]*slot // see find
	agenda  agenda
	waiters int   // in all queues
	longer  []int // at i, how many queues have more than i waiters; never 0

	calls       list.List  // of *call: those without an answer
	unconfirmed []*call    // wait for the next confirm round
	undelivered []delivery // answered under mu, see unlockAndDeliver

	inherited *state.Snapshot // the state at the take-over; nil when all its grants have had a slot
	passed    string          // up to this name they have

	notes    notes
	listened time.Duration // when listen was called last
}

// New makes a granter for cfg.Term. Until TakeOver it serves nothing.
func New(cfg Config) *Granter {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.Metrics == nil {
		cfg.Metrics = NewMetrics()
	}
	ctx, cancel := context.WithCancel(context.Background())
	g := &Granter{
		cfg:      cfg,
		log:      cfg.Logger,
		ctx:      ctx,
		cancel:   cancel,
		rearm:    make(chan struct{}, 1),
		roundDue: make(chan struct{}, 1),
		slots:    map[string]*slot{},
	}
	g.proposer = newProposer(cfg.Term, cfg.Log, g.End)
	g.wg.Go(g.confirmRounds)
	g.wg.Go(g.cancelAtEnd)
	return g
}

// Term returns the term served.
func (g *Granter) Term() uint64 { return g.cfg.Term }

// Over reports whether the term is over: End or Close was called, an entry of a
// later term was applied, or the log answered with ErrTermOver.
func (g *Granter) Over() bool { return g.ctx.Err() != nil }

// Done is closed when the term is over.
func (g *Granter) Done() <-chan struct{} { return g.ctx.Done() }

// End says that the term is over: requests under way are answered at once. It does not
// wait.
func (g *Granter) End() { g.cancel() }

// Close ends the term and waits until the log has answered for the entries under
// way. So it is called before raft is shut down: a raft that was shut down leaves
// some of them without an answer for ever.
func (g *Granter) Close() {
	g.End()
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.proposer.close()
	g.wg.Wait()
}

// Applied follows the state machine, entry by entry, in log order. It is called
// by the state machine's goroutine before anybody learns the results.
func (g *Granter) Applied(term uint64, e state.Entry, results []state.Result) {
	if term != g.cfg.Term {
		g.End() // a later term has begun
		return
	}
	if e.Term != term {
		return // void (rule 13): it says nothing about what this granter decided
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.cfg.Clock()
	late := func(l state.Lease) time.Duration {
		if s := g.find(l.Name); s != nil {
			return max(now-s.deadline, 0)
		}
		return 0
	}
	for i, r := range results {
		g.cfg.Metrics.applied(e.Commands[i], r, late)
		if c := e.Commands[i]; r.Code == state.OK && (c.Kind == state.KindAcquire || c.Kind == state.KindRenew) {
			g.granted(c, r, now)
		}
		for _, l := range r.Ended {
			g.freed(l)
		}
	}
	if answered := g.undelivered; len(answered) > 0 {
		g.undelivered = nil
		// Not on this goroutine, which holds the state machine's lock. Close has not returned:
		// cancelAtEnd runs for as long as a call has no answer.
		g.wg.Go(func() { g.deliver(answered) })
	}
}

// granted follows a grant or a refresh. g.mu is held.
func (g *Granter) granted(c state.Command, r state.Result, now time.Duration) {
	s := g.slot(c.Name)
	s.follow(r.Lease, now, c.TTL)
	s.claimed = s.claimed || !r.New
	g.schedule(s, s.deadline)
	s.endHandovers(s.owner, s.token)
	g.serveOwner(s)
}

// freed follows the end of a grant. g.mu is held.
func (g *Granter) freed(l state.Lease) {
	if s := g.find(l.Name); s != nil && s.live && s.token == l.Token {
		s.free()
		g.agenda.drop(s)
		g.offer(s)
		g.tidy(s)
	}
}

// slot returns the slot of name, made when there is none. g.mu is held.
func (g *Granter) slot(name string) *slot {
	if s := g.find(name); s != nil {
		return s
	}
	return g.newSlot(name)
}

func (g *Granter) newSlot(name string) *slot {
	s := &slot{name: name, heapPos: -1, notes: &g.notes}
	g.slots[name] = s
	return s
}

// tidy forgets a slot with neither a grant nor a queue. g.mu is held.
func (g *Granter) tidy(s *slot) {
	if s.live || !s.queue.empty() {
		return
	}
	g.agenda.drop(s)
	if _, ahead := g.ahead(s.name); !ahead { // else a grant that has ended would be inherited again
		delete(g.slots, s.name)
	}
}

// schedule puts s on the agenda and wakes the expiry when s comes first. g.mu is
// held.
func (g *Granter) schedule(s *slot, due time.Duration) {
	g.agenda.schedule(s, due)
	if s.heapPos == 0 {
		select {
		case g.rearm <- struct{}{}:
		default:
		}
	}
}

// propose has the commands of c carried out through the log, and behind them, in the same entry, the
// acquires of next. applied is called with their results and g.mu held, also when c was cancelled
// meanwhile. g.mu is held.
func (g *Granter) propose(c *call, cmds []state.Command, next []*call, applied func([]state.Result)) {
	c.proposal = g.proposal(cmds, next, func(rs []state.Result, err error) {
		if err != nil {
			c.fail(refusal(err))
			return
		}
		applied(rs)
	})
	c.proposal.extra = c.Verb == Acquire || c.Verb == AcquireAll || c.Verb == Put
	if err := g.proposer.propose(c.proposal); err != nil {
		c.fail(err)
	}
}

// proposal makes a proposal of cmds and the acquires of next behind them. done is
// called with the outcome of cmds, and g.mu held.
func (g *Granter) proposal(cmds []state.Command, next []*call, done func([]state.Result, error)) *proposal {
	own := len(cmds)
	for _, w := range next {
		cmds = append(cmds, w.command())
	}
	return &proposal{cmds: cmds, done: func(rs []state.Result, err error) {
		g.mu.Lock()
		defer g.unlockAndDeliver()
		n := min(own, len(rs)) // an error comes without results
		done(rs[:n], err)
		g.offered(next, rs[n:], err)
	}}
}

// refusal turns an error of the log into one of Start.
func refusal(err error) error {
	if errors.Is(err, ErrNotAppended) {
		return ErrNotLeader
	}
	return lease.ErrUnknownOutcome
}
