package granter

import (
	"context"
	"errors"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// release ends exactly that grant. The acquire of the next waiter goes into the
// same entry, so that both cost one commit.
func (g *Granter) release(ctx context.Context, r Request) error {
	g.mu.Lock()
	s := g.find(r.Name)
	if !s.is(r.Owner, r.Token) {
		g.mu.Unlock()
		if err := g.notLive(ctx, r); !errors.Is(err, lease.ErrLost) {
			return err
		}
		return nil
	}
	next, to := g.nextWaiter(s), s.wantedBy()
	g.mu.Unlock()
	_, err := g.propose(ctx, state.Command{Kind: state.KindRelease, Name: r.Name, Owner: r.Owner, Token: r.Token, Data: []byte(to)}, next...)
	return err
}

func (g *Granter) put(ctx context.Context, r Request) error {
	// The command names the token alone. Whose token it is never changes, so no
	// round is needed to refuse another owner.
	g.mu.Lock()
	s := g.find(r.Name)
	foreign, live := s != nil && s.live && s.token == r.Token && s.owner != r.Owner, s.is(r.Owner, r.Token)
	g.mu.Unlock()
	if foreign {
		return g.lost(r)
	}
	if err := g.room(r); live && err != nil { // else it is refused as lost
		return err
	}
	res, err := g.propose(ctx, state.Command{Kind: state.KindPut, Name: r.Name, Token: r.Token, Data: r.Data, Order: r.Order})
	switch {
	case err != nil:
		return err
	case res.Code == state.NotLive:
		return g.lost(r)
	case res.Code == state.Rejected:
		return rejected(res)
	}
	return nil
}

// breakLease ends the grant of name, whoever has it; with a token only that one.
func (g *Granter) breakLease(ctx context.Context, name string, token uint64) (Answer, error) {
	g.mu.Lock()
	next := g.nextWaiter(g.find(name))
	g.mu.Unlock()
	r, err := g.propose(ctx, state.Command{Kind: state.KindBreak, Name: name, Token: token}, next...)
	switch {
	case err != nil:
		return Answer{}, err
	case r.Code == state.NotLive && r.Lease.Token != 0:
		return Answer{}, g.lost(Request{Name: name, Token: token})
	case r.Code == state.NotLive:
		return Answer{}, lease.ErrNotFound
	case r.Code == state.Rejected:
		return Answer{}, rejected(r)
	}
	return Answer{Records: []lease.Record{Record(r.Lease)}}, nil
}
