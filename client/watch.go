package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Watch implements lease.Watcher. When its member fails it goes on at another
// one, without loss or repetition; if that no longer has the changes in between,
// fn gets the present state, as after falling behind; and so it does when the cluster was
// lost and another one has followed it. The state is reported when
// it has arrived as a whole, so it is held in memory once. fn runs on the
// caller's goroutine and may call the client, but not Close.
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
		effect, err := c.try(ctx, v, m, w.stream)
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
