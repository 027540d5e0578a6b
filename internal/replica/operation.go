package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/lease"
)

// An attempt is repeated after these pauses, or as soon as leader or members
// change.
const (
	firstPause = 10 * time.Millisecond
	lastPause  = 250 * time.Millisecond
)

// AtLeader calls try with the id of the leader until it is done. Its context ends
// when another server leads, and its errors are those of Peers. When ctx ends first, the error is
// lease.ErrUnavailable, or lease.ErrUnknownOutcome after an attempt that may have done something,
// and says in a few words why there is no answer.
func (r *Replica) AtLeader(ctx context.Context, try func(ctx context.Context, id string) (done bool, err error)) error {
	kind := lease.ErrUnavailable
	gaveUp := r.repeat(ctx, func(l leader) string { return l.id }, func(ctx context.Context, id string) bool {
		done, err := try(ctx, id)
		if err == nil || errors.Is(err, lease.ErrUnknownOutcome) {
			kind = lease.ErrUnknownOutcome
		}
		return done
	})
	if gaveUp != nil {
		return fmt.Errorf("%w: %w", kind, gaveUp)
	}
	return nil
}

// repeat calls try with the server that choose returns, if any.
func (r *Replica) repeat(ctx context.Context, choose func(leader) string, try func(ctx context.Context, id string) (done bool)) error {
	for pause := firstPause; ctx.Err() == nil; {
		r.mu.Lock()
		change, now := r.changed, r.leader
		r.mu.Unlock()
		if id := choose(now); id != "" && attempt(ctx, now.ctx, id, try) {
			return nil
		}
		again := time.NewTimer(time.Duration(float64(pause) * (0.5 + rand.Float64())))
		select {
		case <-change:
		case <-again.C:
			pause = min(2*pause, lastPause)
		case <-ctx.Done():
		}
		again.Stop()
	}
	return fmt.Errorf("%s: %w", r.trouble(), context.Cause(ctx))
}

func attempt(ctx, reign context.Context, id string, try func(context.Context, string) bool) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(reign, cancel)()
	return try(ctx, id)
}

// trouble says why operations may go unanswered.
func (r *Replica) trouble() string {
	switch id := r.Leader(); id {
	case "":
		return "no leader is known"
	case r.cfg.Self:
		return "this node leads and has no confirmed majority, or the call had no time"
	default:
		return "the leader did not answer in time"
	}
}

// Do carries out req and repeats it until there is an answer or ctx ends. sent is
// the anchor of the attempt that was answered: what comes before it is no lease
// time (rule 6). Refusals are errors of package lease.
func (r *Replica) Do(ctx context.Context, req granter.Request) (a granter.Answer, sent lease.Anchor, err error) {
	unknown := false
	// A server whose own disk is slow loses sight of a leader that still leads.
	lately := func(l leader) string { return cmp.Or(l.id, l.last) }
	whole := ctx
	var last *leaderCheck
	failed := false
	gaveUp := r.repeat(ctx, lately, func(ctx context.Context, id string) (done bool) {
		if req.Wait {
			if failed {
				r.awaitLeader(whole, last)
			}
			if !r.admit(ctx) {
				return false
			}
		}
		last, failed = r.lastCheck(), true
		sent = lease.AnchorOn(r.cfg.Holder)
		a, err = r.once(ctx, id, req)
		switch {
		case errors.Is(err, granter.ErrNotLeader):
			return false
		case errors.Is(err, lease.ErrUnknownOutcome):
			unknown = true
			// The name may have a new holder by now, who is not to be broken too.
			return req.Verb == granter.Break
		case err != nil && unknown && (req.Verb == granter.Put || req.Verb == granter.Handover):
			// An earlier attempt may have written, or handed over what was released since (G6).
			err = fmt.Errorf("%w: an earlier attempt may have been carried out, the last was refused: %v", lease.ErrUnknownOutcome, err)
		}
		return true
	})
	if gaveUp != nil {
		kind := lease.ErrUnavailable
		if unknown && !req.Verb.Reads() {
			kind = lease.ErrUnknownOutcome
		}
		return granter.Answer{}, lease.Anchor{}, fmt.Errorf("%w: %w", kind, gaveUp)
	}
	return a, sent, err
}

// once carries out req one time: by the granter of this server while it leads,
// else at the server id.
func (r *Replica) once(ctx context.Context, id string, req granter.Request) (granter.Answer, error) {
	if id == r.cfg.Self {
		return r.Here(ctx, req)
	}
	if err := r.understood(ctx, req); err != nil {
		return granter.Answer{}, err
	}
	return r.cfg.Peers.Do(ctx, id, req)
}

// understood returns an error while a member could not read req, or the log entry for it.
func (r *Replica) understood(ctx context.Context, req granter.Request) error {
	if req.Verb == granter.AcquireAll {
		return r.cfg.Use(ctx, raftstore.LevelTogether)
	}
	return nil
}

// Here carries out req if this server leads, else the error is
// granter.ErrNotLeader.
func (r *Replica) Here(ctx context.Context, req granter.Request) (granter.Answer, error) {
	g, err := r.granter(ctx, req.TTL)
	if err == nil {
		err = r.understood(ctx, req)
	}
	if err != nil {
		return granter.Answer{}, err
	}
	return g.Do(ctx, req)
}

// Park is Here for an acquire that waits, see granter.Granter.Park.
func (r *Replica) Park(ctx context.Context, req granter.Request, answer func(granter.Answer, error)) {
	g, err := r.granter(ctx, req.TTL)
	if err != nil {
		answer(granter.Answer{}, err)
		return
	}
	g.Park(ctx, req, answer)
}

// granter returns the one that serves here, and may grant for ttl.
func (r *Replica) granter(ctx context.Context, ttl time.Duration) (*granter.Granter, error) {
	g := r.serving()
	if g == nil {
		return nil, granter.ErrNotLeader
	}
	if covered := r.covered.Load(); int64(ttl) > covered { // no renewal ever waits here
		if err := r.cfg.Cover(ctx, ttl); err != nil {
			return nil, err
		}
		r.cover(ttl)
	}
	return g, nil
}

// cover notes that a grant of this length was recorded outside. It never falls.
func (r *Replica) cover(ttl time.Duration) {
	for {
		old := r.covered.Load()
		if int64(ttl) <= old || r.covered.CompareAndSwap(old, int64(ttl)) {
			return
		}
	}
}

// Covered returns a ttl that no grant exceeds which may still be used.
func (r *Replica) Covered() time.Duration { return time.Duration(r.covered.Load()) }

// NextToken returns the token that the next grant takes.
func (r *Replica) NextToken() uint64 { return r.cfg.Machine.NextToken() }

// Picture asks the leader, once, for what only that one knows (Granter.Picture).
func (r *Replica) Picture(ctx context.Context, term, after uint64, names []string) (granter.Picture, error) {
	switch id := r.Leader(); id {
	case "":
		return granter.Picture{}, granter.ErrNotLeader
	case r.cfg.Self:
		return r.PictureHere(term, after, names)
	default:
		return r.cfg.Peers.Picture(ctx, id, term, after, names)
	}
}

// PictureHere is Picture where this server leads, else the error is granter.ErrNotLeader.
func (r *Replica) PictureHere(term, after uint64, names []string) (granter.Picture, error) {
	g := r.serving()
	if g == nil {
		return granter.Picture{}, granter.ErrNotLeader
	}
	return g.Picture(term, after, names), nil
}
