package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Watch calls fn for each change to the leases whose names start with prefix, beginning after the index
// after. If after is 0, it first reports the current state. It blocks until ctx ends or fn returns an
// error, and never returns nil. See [lease.Watcher].
//
// If the member fails, the watch resumes at another one without losing or repeating events. If that
// member no longer has the intervening changes, or if the cluster was lost and replaced, fn receives
// the current state again. The client holds a state in memory until all of it has arrived.
//
// fn runs on the caller's goroutine. It may call any method of the client except Close.
func (c *Client) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	if err := lease.CheckPrefix(prefix); err != nil {
		return err
	}
	v := call{what: fmt.Sprintf("watch leases %q", prefix), reads: true, waits: true}
	ctx, end, err := c.begin(ctx, v)
	if err != nil {
		return err
	}
	defer end()

	w := &watch{client: c, prefix: prefix, fn: fn, place: newPlace(after)}
	var (
		full    []*member // in a row, that carry out as many watches as they can
		skipped []*member // since one was full, by this watch alone: other calls have room there
	)
	for {
		m := c.members.besides(skipped)
		if m == nil {
			m, skipped = c.members.first(), nil
		}
		effect, err := c.assess(ctx, v, c.try(ctx, v, m, w.stream))
		switch {
		case w.refused != nil:
			return w.refused
		case errors.As(err, new(*lease.FullError)) && !c.members.within(append(full, m)):
			full, skipped = append(full, m), append(skipped, m)
			continue
		case ctx.Err() == nil && effect == answered:
			return refusal(v, err)
		}
		full = nil
		if c.moveOn(ctx, v, m); skipped != nil {
			skipped = append(skipped, m)
		}
		if final := w.deny.note(ctx, c, v, m, err); final != nil {
			return final
		}
		w.wait.pause(ctx)
		if ctx.Err() != nil {
			return v.ended(ctx, false, fmt.Errorf("member %q: %w", m.addr, err))
		}
	}
}

// watch is a Watch under way.
type watch struct {
	client  *Client
	prefix  string
	fn      func(lease.Event) error
	refused error  // of fn
	cluster string // to which the indexes in place belong; "" while that is not known
	place   place
	wait    backoff
	deny    denials
}

var errStreamEnded = errors.New("the member ended the stream")

// stream reports what one member sends. It never returns nil.
func (w *watch) stream(ctx context.Context, m *member) error {
	ctx, cancel := context.WithCancel(ctx)
	req := &pb.WatchRequest{Prefix: w.prefix, After: w.place.after, ClusterId: w.cluster}
	stream, err := m.lease.Watch(ctx, req)
	if err != nil {
		cancel()
		return err
	}
	defer stream.Close()
	defer cancel() // first, so that Close does not read the rest
	w.place.begin()
	for stream.Receive() {
		w.client.outage.over()
		w.wait.reset()
		if id := stream.Msg().GetClusterId(); id != w.cluster {
			if w.cluster != "" { // it was lost, and this one has followed it
				w.place.anew()
			}
			w.cluster = id
		}
		event, ok := wire.Event(stream.Msg())
		if !ok {
			event.Index = stream.Msg().GetIndex()
		}
		for _, e := range w.place.next(event) {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if w.refused = w.fn(e); w.refused != nil {
				return w.refused
			}
		}
	}
	if err := stream.Err(); err != nil {
		return err
	}
	return errStreamEnded
}
