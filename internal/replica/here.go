package replica

import (
	"context"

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
	case g != nil && r.cfg.Covering.Cover != nil && req.TTL > r.cfg.Covering.Above:
		r.coverAndSend(t, g, req, done)
	default:
		r.checkAndSend(t, id, g, req, done)
	}
}

// coverAndSend gives req to g once the cluster's record allows for its TTL.
func (r *Replica) coverAndSend(t *async.Task, g *granter.Granter, req granter.Request, done func(granter.Answer, error)) {
	c := r.ceiling.Load()
	if c.term != g.Term() {
		done(granter.Answer{}, granter.ErrNotLeader)
		return
	}
	finish := func(a granter.Answer, err error) {
		c.leave(req.TTL, err)
		done(a, err)
	}
	if !c.enter(req.TTL) { // no ordinary renewal waits for the record
		r.checkAndSend(t, r.cfg.Self, g, req, finish)
		return
	}
	t.Go(func(ctx context.Context) {
		if err := r.cfg.Covering.Cover(ctx, c.term, req.TTL); err != nil {
			finish(granter.Answer{}, err)
			return
		}
		c.raise(req.TTL)
		r.checkAndSend(t, r.cfg.Self, g, req, finish)
	})
}

// checkAndSend is send, but an AcquireAll first checks that all members can read it.
func (r *Replica) checkAndSend(t *async.Task, id string, g *granter.Granter, req granter.Request, done func(granter.Answer, error)) {
	if req.Verb != granter.AcquireAll {
		r.send(t, id, g, req, done)
		return
	}
	later := req // only this copy moves to the heap
	t.Go(func(ctx context.Context) {
		if err := r.cfg.Use(ctx, raftstore.LevelTogether); err != nil {
			done(granter.Answer{}, err)
			return
		}
		r.send(t, id, g, later, done)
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
