package granter

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// longestTTL is more than any store allows. A longer one does not move the
// deadline before the state machine has accepted it: if that rejects it, the
// grant would never end while this leader stays.
const longestTTL = 366 * 24 * time.Hour

func (g *Granter) renew(ctx context.Context, r Request) (Answer, error) {
	g.mu.Lock()
	s := g.find(r.Name)
	switch {
	case !s.is(r.Owner, r.Token):
		g.mu.Unlock()
		return Answer{}, g.notLive(ctx, r)
	case s.ending != nil: // the outcome of the expiry decides (rule 4)
		ending := s.ending
		g.mu.Unlock()
		select {
		case <-ending:
		case <-ctx.Done():
		case <-g.ctx.Done():
		}
		return Answer{}, errChanged
	}
	began := g.cfg.Clock()
	g.cfg.Metrics.Left.Observe(float64(s.deadline-began) / float64(lease.Longer(s.recorded)))
	cmd := state.Command{Kind: state.KindRenew, Name: r.Name, Owner: r.Owner, Token: r.Token, TTL: r.TTL}
	if _, err := g.extend(ctx, s, cmd); err != nil { // unlocks
		return Answer{}, err
	}
	g.cfg.Metrics.Renewal.Observe((g.cfg.Clock() - began).Seconds())
	g.mu.Lock()
	defer g.mu.Unlock()
	if s := g.find(r.Name); s.is(r.Owner, r.Token) {
		return Answer{WantedBy: s.wantedBy()}, nil
	}
	return Answer{}, nil
}

// extend makes the live grant of s last cmd.TTL from now and returns its token when
// that is certain. It is called with g.mu held and returns without it.
//
// The deadline moves first, before anything is sent. The confirm round that
// begins after it proves that no later leader had begun by then. A leader that
// begins later restarts the recorded ttl, so a ttl above that one is recorded
// first, by cmd (rule 16). The deadline moves before the command is proposed, for
// an expiry decided while it is on its way could follow it in the log (rule 10).
func (g *Granter) extend(ctx context.Context, s *slot, cmd state.Command) (uint64, error) {
	owner, token := s.owner, s.token
	if cmd.TTL <= longestTTL {
		s.extend(g.cfg.Clock(), cmd.TTL)
	}
	s.claimed = true
	if cmd.TTL > s.recorded {
		g.mu.Unlock()
		r, err := g.propose(ctx, cmd)
		switch {
		case err != nil:
			return 0, err
		case r.Code == state.Rejected:
			return 0, rejected(r)
		case r.Code != state.OK:
			return 0, errChanged
		}
		return r.Lease.Token, nil // a new one when the grant had ended and cmd is an Acquire
	}
	s.heard(cmd.TTL)
	g.mu.Unlock()
	if err := g.confirm.join(ctx); err != nil {
		return 0, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if s := g.find(cmd.Name); !s.is(owner, token) || s.ending != nil {
		return 0, errChanged // it was released, broken or expired during the round (rule 5)
	}
	return token, nil
}

// notLive answers "lost" when that is confirmed.
func (g *Granter) notLive(ctx context.Context, r Request) error {
	if err := g.confirm.join(ctx); err != nil {
		return err
	}
	g.mu.Lock()
	live := g.find(r.Name).is(r.Owner, r.Token)
	g.mu.Unlock()
	if live {
		return errChanged
	}
	return g.lost(r)
}
