package replica

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftstore"
)

// StartHere carries out req if this server leads, else the error is granter.ErrNotLeader. It keeps the
// rules of package async.
func (r *Replica) StartHere(t *async.Task, req granter.Request, done func(granter.Answer, error)) {
	r.startAt(t, r.cfg.Self, req, done)
}

// startAt carries out req one time, at the server id.
func (r *Replica) startAt(t *async.Task, id string, req granter.Request, done func(granter.Answer, error)) {
	var g *granter.Granter
	if id == r.cfg.Self {
		g = r.serving()
	}
	switch {
	case id == "", id == r.cfg.Self && g == nil:
		done(granter.Answer{}, granter.ErrNotLeader)
	case req.Verb == granter.AcquireAll, g != nil && req.TTL > r.Covered(): // no ordinary renewal waits here
		r.prepareAndSend(t, id, g, req, done)
	default:
		r.send(t, id, g, req, done)
	}
}

// prepareAndSend is send after two steps that may block: the leader records a ttl that is longer than any
// before, and for AcquireAll all members must be able to read the request and its log entry.
func (r *Replica) prepareAndSend(t *async.Task, id string, g *granter.Granter, req granter.Request, done func(granter.Answer, error)) {
	t.Go(func(ctx context.Context) {
		var err error
		if g != nil && req.TTL > r.Covered() {
			if err = r.cfg.Cover(ctx, req.TTL); err == nil {
				r.cover(req.TTL)
			}
		}
		if err == nil && req.Verb == granter.AcquireAll {
			err = r.cfg.Use(ctx, raftstore.LevelTogether)
		}
		if err != nil {
			done(granter.Answer{}, err)
			return
		}
		r.send(t, id, g, req, done)
	})
}

// send gives req to g, or to the server id if g is nil.
func (r *Replica) send(t *async.Task, id string, g *granter.Granter, req granter.Request, done func(granter.Answer, error)) {
	if g != nil {
		g.Start(t, req, done)
		return
	}
	r.cfg.Peers.Start(t, id, req, done)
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
