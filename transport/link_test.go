package transport_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/transport"
	"github.com/raftlease/raftlease/transport/memnet"
)

// handler answers before it returns.
type handler func(ctx context.Context, from string, request []byte) []byte

// handle is LinkConfig.Handle.
func (h handler) handle(t *async.Task, from string, request []byte, answer func([]byte)) {
	request = bytes.Clone(request)
	t.Go(func(ctx context.Context) { answer(h(ctx, from, request)) })
}

// member listens as the host id in a network and handles calls. It closes with
// the test.
func member(t testing.TB, n *memnet.Network, id string, h handler) (*transport.Mux, *transport.Link) {
	t.Helper()
	m, err := transport.Listen(transport.Config{Network: n.Host(id), Addr: id + ":1"})
	if err != nil {
		t.Fatal(err)
	}
	l := transport.NewLink(m, transport.LinkConfig{Cluster: "c1", ID: id, Handle: h.handle,
		Address: func(id string) (string, bool) { return id + ":1", id != "unknown" }})
	l.TakeAnyRequest()
	t.Cleanup(func() {
		if err := errors.Join(l.Close(), m.Close()); err != nil {
			t.Errorf("close %s: %v", id, err)
		}
	})
	return m, l
}

// pair is two members, of which a calls b.
func pair(t testing.TB, h handler) (n *memnet.Network, a, b *transport.Link) {
	n = memnet.New()
	_, b = member(t, n, "b", h)
	_, a = member(t, n, "a", nil)
	return n, a, b
}

// called is a call on its way.
type called struct {
	answer []byte
	err    error
	done   chan struct{}
	took   time.Duration
}

func call(ctx context.Context, l *transport.Link, request string) *called {
	c := &called{done: make(chan struct{})}
	start := time.Now()
	go func() {
		defer close(c.done)
		c.answer, c.err = l.Call(ctx, "b", []byte(request))
		c.took = time.Since(start)
	}()
	return c
}

func echo(_ context.Context, from string, request []byte) []byte {
	return append([]byte(from+" "), request...)
}

// hang waits until its caller gives up.
func hang(ctx context.Context, _ string, request []byte) []byte {
	if string(request) == "hang" {
		<-ctx.Done()
	}
	return request
}

func TestLink_AnswersWhenDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		_, a, _ := pair(t, func(ctx context.Context, from string, request []byte) []byte {
			if string(request) == "slow" {
				<-release
			}
			return echo(ctx, from, request)
		})
		slow := call(t.Context(), a, "slow")
		synctest.Wait()
		for i := range 100 {
			want := fmt.Sprint("a ", i)
			if got, err := a.Call(t.Context(), "b", fmt.Append(nil, i)); string(got) != want || err != nil {
				t.Errorf("got %q and %v, want %q", got, err, want)
			}
		}
		time.Sleep(time.Hour) // a call may last
		close(release)
		if <-slow.done; string(slow.answer) != "a slow" || slow.err != nil {
			t.Errorf("got %q and %v, want the answer of the slow call", slow.answer, slow.err)
		}
		if got, err := a.Call(t.Context(), "b", nil); string(got) != "a " || err != nil {
			t.Errorf("got %q and %v, want that a call may be empty", got, err)
		}
	})
}

func TestLink_SharesAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		var dials atomic.Int32
		m, err := transport.Listen(transport.Config{Network: counted{n.Host("a"), &dials}, Addr: "a:1"})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		member(t, n, "b", echo)
		a := transport.NewLink(m, transport.LinkConfig{Cluster: "c1", ID: "a",
			Address: func(id string) (string, bool) { return id + ":1", true }})
		if synctest.Wait(); dials.Load() != 0 {
			t.Error("a link connects before it is asked to")
		}
		calls := make([]*called, 1000)
		for i := range calls {
			calls[i] = call(t.Context(), a, "x")
		}
		for _, c := range calls {
			if <-c.done; c.err != nil {
				t.Fatal(c.err)
			}
		}
		time.Sleep(time.Hour)
		a.Call(t.Context(), "b", nil)
		n.Crash("b") // which ends the connection, and the member
		synctest.Wait()
		if _, err := a.Call(t.Context(), "b", nil); !transport.NotSent(err) {
			t.Errorf("got %v, want an error that says not sent", err)
		}
		if got := dials.Load(); got != 2 {
			t.Errorf("got %d connections, want one, and one more after it broke", got)
		}
	})
}

// counted is a network that counts connections.
type counted struct {
	transport.Network
	dials *atomic.Int32
}

func (c counted) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c.dials.Add(1)
	return c.Network.Dial(ctx, addr)
}

func TestLink_CancelEndsTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Int32
		_, a, _ := pair(t, func(ctx context.Context, from string, request []byte) []byte {
			defer ended.Add(1)
			return hang(ctx, from, request)
		})
		why := errors.New("changed its mind")
		ctx, cancel := context.WithCancelCause(t.Context())
		c, other := call(ctx, a, "hang"), call(t.Context(), a, "hang")
		synctest.Wait()
		cancel(why)
		if <-c.done; !errors.Is(c.err, why) || transport.NotSent(c.err) {
			t.Errorf("got %v with NotSent %v, want the cause, and that it may have been done", c.err, transport.NotSent(c.err))
		}
		if synctest.Wait(); ended.Load() != 1 || c.took != 0 {
			t.Errorf("got %d handlers ended after %v, want the cancelled one at once", ended.Load(), c.took)
		}
		select {
		case <-other.done:
			t.Errorf("another call ended with %v", other.err)
		default:
		}
	})
}

// G6: nothing was done.
func TestLink_NotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := pair(t, hang)
		check := func(what string, err error, says string) {
			t.Helper()
			if !transport.NotSent(err) || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: got %v with NotSent %v, want an error with %q that says not sent", what, err, transport.NotSent(err), says)
			}
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := a.Call(gone, "b", nil)
		check("a context that ended before", err, "canceled")
		_, err = a.Call(t.Context(), "unknown", nil)
		check("a member without an address", err, "not known yet")
		_, err = a.Call(t.Context(), "nobody", nil)
		check("a host that is down", err, "refused")
		_, err = a.Call(t.Context(), "a", nil)
		var refused *transport.HandshakeError
		if check("itself", err, `"a" itself`); !errors.As(err, &refused) || refused.Refusal != transport.RefusedSelf {
			t.Errorf("got %v, want a HandshakeError", err)
		}
		_, err = a.Call(t.Context(), "b", make([]byte, 5<<20))
		check("a request that is too large", err, "want at most")

		n.SetLink("a", "b", memnet.Link{Cut: true})
		full := call(t.Context(), a, strings.Repeat("x", 4<<20)) // the writer is stuck with it
		synctest.Wait()
		full2 := call(t.Context(), a, strings.Repeat("x", 4<<20)) // and the queue is full
		synctest.Wait()
		short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err = a.Call(short, "b", nil)
		check("no room before the deadline", err, "deadline")
		queued := call(t.Context(), a, "x")
		<-full.done
		if transport.NotSent(full.err) || !strings.Contains(full.err.Error(), "silent") {
			t.Errorf("got %v with NotSent %v, want that it may have arrived", full.err, transport.NotSent(full.err))
		}
		<-full2.done
		check("a call in the queue of a connection that broke", full2.err, "silent")
		<-queued.done
		check("a call that waited for room", queued.err, "silent")

		n.SetLink("a", "b", memnet.Link{})
		a.Close()
		_, err = a.Call(t.Context(), "b", nil)
		check("a link that was closed", err, "closed")
		b.Close()
	})
}

// A call that is given up before it was written is not handled when the way is
// free again.
func TestLink_WithdrawsFromTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var handled atomic.Int32
		n, a, _ := pair(t, func(_ context.Context, _ string, request []byte) []byte {
			if string(request) == "withdrawn" {
				t.Error("a call was handled that is reported as not sent")
			}
			handled.Add(1)
			return nil
		})
		a.Call(t.Context(), "b", nil)
		n.SetLink("a", "b", memnet.Link{Cut: true})
		// What is read already does not count: two that fill the network's buffer.
		calls := []*called{call(t.Context(), a, strings.Repeat("x", 1<<20))}
		synctest.Wait()
		calls = append(calls, call(t.Context(), a, strings.Repeat("x", 1<<19)))
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		before, withdrawn, after := call(t.Context(), a, "1"), call(ctx, a, "withdrawn"), call(t.Context(), a, "2")
		synctest.Wait()
		cancel()
		if <-withdrawn.done; !transport.NotSent(withdrawn.err) {
			t.Errorf("got %v, want an error that says not sent", withdrawn.err)
		}
		n.SetLink("a", "b", memnet.Link{})
		for _, c := range append(calls, before, after) {
			if <-c.done; c.err != nil {
				t.Error(c.err)
			}
		}
		if got := handled.Load(); got != 5 {
			t.Errorf("got %d calls handled, want 5", got)
		}
	})
}

// G6: a frame that left in part was not handled, the one before it may have been.
func TestLink_PartOfAFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		member(t, n, "b", hang)
		m, err := transport.Listen(transport.Config{Network: torn{n.Host("a")}, Addr: "a:1"})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		a := transport.NewLink(m, transport.LinkConfig{Cluster: "c1", ID: "a",
			Address: func(id string) (string, bool) { return id + ":1", true }})
		whole := call(t.Context(), a, "hang")
		synctest.Wait()
		part := call(t.Context(), a, strings.Repeat("x", 1000))
		<-whole.done
		<-part.done
		if whole.err == nil || transport.NotSent(whole.err) || !transport.NotSent(part.err) {
			t.Errorf("got %v with NotSent %v, and %v with %v, want only the second not sent",
				whole.err, transport.NotSent(whole.err), part.err, transport.NotSent(part.err))
		}
	})
}

// torn is a network whose connections break before the last byte of a long write.
type torn struct{ transport.Network }

func (n torn) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	return tornConn{c}, err
}

type tornConn struct{ net.Conn }

func (c tornConn) Write(b []byte) (int, error) {
	if len(b) < 1000 {
		return c.Conn.Write(b)
	}
	n, _ := c.Conn.Write(b[:len(b)-1])
	return n, net.ErrClosed
}

// A call that was given up counts until its handler has returned: a member that
// gives up many cannot have more handled than the limit.
func TestLink_Limit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		_, a, b := pair(t, func(_ context.Context, _ string, request []byte) []byte { <-release; return request })
		a.SetLimit(2)
		b.SetLimit(2)
		ctx, cancel := context.WithCancel(t.Context())
		left, stays := call(ctx, a, ""), call(t.Context(), a, "stays")
		synctest.Wait()
		cancel()
		<-left.done
		if _, err := a.Call(t.Context(), "b", nil); !transport.NotSent(err) || !strings.Contains(err.Error(), "too many calls in flight: the limit is 2") {
			t.Errorf("got %v, want not sent and why", err)
		}
		close(release)
		if <-stays.done; stays.err != nil {
			t.Error(stays.err)
		}
		synctest.Wait()
		if _, err := a.Call(t.Context(), "b", nil); err != nil {
			t.Errorf("got %v, want that there is room again", err)
		}
	})
}

func TestLink_BrokenConnection(t *testing.T) {
	for name, c := range map[string]struct {
		fault    func(*memnet.Network)
		min, max time.Duration // until both sides know
	}{
		"a crash is noticed at once":  {func(n *memnet.Network) { n.Crash("b") }, 0, 0},
		"silence is noticed in 3 s":   {func(n *memnet.Network) { n.SetLink("b", "a", memnet.Link{Cut: true}) }, 2 * time.Second, 3 * time.Second},
		"also by the side that waits": {func(n *memnet.Network) { n.SetLink("a", "b", memnet.Link{Cut: true}) }, 2 * time.Second, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ended := make(chan time.Time, 1)
				n, a, _ := pair(t, func(ctx context.Context, _ string, _ []byte) []byte {
					<-ctx.Done()
					ended <- time.Now()
					return nil
				})
				waits := call(t.Context(), a, "")
				time.Sleep(time.Minute + 100*time.Millisecond)
				start := time.Now()
				c.fault(n)
				<-waits.done
				if waits.err == nil || transport.NotSent(waits.err) {
					t.Errorf("got %v with NotSent %v, want an unknown outcome", waits.err, transport.NotSent(waits.err))
				}
				for who, took := range map[string]time.Duration{"caller": time.Since(start), "handler": (<-ended).Sub(start)} {
					if took < c.min || took > c.max {
						t.Errorf("the %s knows after %v, want %v to %v", who, took, c.min, c.max)
					}
				}
			})
		})
	}
}

// An idle connection outlives a silence that nobody can notice.
func TestLink_IdleIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, _ := pair(t, echo)
		a.Call(t.Context(), "b", nil)
		time.Sleep(time.Minute)
		var sent atomic.Int32
		count := memnet.Link{Delay: func() time.Duration { sent.Add(1); return 0 }}
		n.SetLink("a", "b", count)
		n.SetLink("b", "a", count)
		time.Sleep(time.Hour)
		if got := sent.Load(); got != 0 {
			t.Errorf("got %d messages in an idle hour, want none", got)
		}
		if _, err := a.Call(t.Context(), "b", nil); err != nil || sent.Load() != 2 {
			t.Errorf("got %v and %d messages, want an answer on the old connection", err, sent.Load())
		}
	})
}

// Both sides send more than the network holds. Neither may stop reading for that.
func TestLink_FullBuffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, _ := pair(t, echo)
		big := bytes.Repeat([]byte("x"), 300<<10)
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				if got, err := a.Call(t.Context(), "b", big); len(got) != len(big)+2 || err != nil {
					t.Errorf("got %d bytes and %v, want %d", len(got), err, len(big)+2)
				}
			})
		}
		wg.Wait()
	})
}

func TestLink_AnswerTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, _ := pair(t, func(_ context.Context, _ string, request []byte) []byte {
			return make([]byte, len(request)<<20)
		})
		if _, err := a.Call(t.Context(), "b", make([]byte, 5)); err == nil || transport.NotSent(err) || !strings.Contains(err.Error(), "want at most") {
			t.Errorf("got %v, want an error that names the limit", err)
		}
		if got, err := a.Call(t.Context(), "b", make([]byte, 4)); len(got) != 4<<20 || err != nil {
			t.Errorf("got %d bytes and %v, want 4 MiB on the same connection", len(got), err)
		}
	})
}

func TestLink_Close(t *testing.T) {
	t.Run("of the handling side: calls get their answers, others were not handled", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			_, a, b := pair(t, func(ctx context.Context, _ string, _ []byte) []byte {
				<-ctx.Done()
				time.Sleep(10 * time.Millisecond)
				return []byte("stopping")
			})
			first, second := call(t.Context(), a, ""), call(t.Context(), a, "")
			synctest.Wait()
			go b.Close()
			synctest.Wait()
			late := call(t.Context(), a, "")
			for _, c := range []*called{first, second} {
				if <-c.done; string(c.answer) != "stopping" || c.err != nil {
					t.Errorf("got %q and %v, want the handler's last word", c.answer, c.err)
				}
			}
			if <-late.done; !transport.NotSent(late.err) {
				t.Errorf("got %v, want an error that says not sent", late.err)
			}
			_, err := a.Call(t.Context(), "b", nil)
			var refused *transport.HandshakeError
			if !transport.NotSent(err) || !errors.As(err, &refused) || refused.Refusal != transport.RefusedNotFormed {
				t.Errorf("got %v, want a refusal", err)
			}
		})
	})
	t.Run("of the calling side ends calls and their handlers", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			_, a, _ := pair(t, hang)
			c := call(t.Context(), a, "hang")
			synctest.Wait()
			a.Close()
			if <-c.done; !errors.Is(c.err, net.ErrClosed) || transport.NotSent(c.err) {
				t.Errorf("got %v, want closed with an unknown outcome", c.err)
			}
		})
	})
	t.Run("does not wait long for a member that does not read", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n, a, b := pair(t, hang)
			call(t.Context(), a, "hang")
			synctest.Wait()
			n.SetLink("b", "a", memnet.Link{Cut: true})
			start := time.Now()
			if b.Close(); time.Since(start) > time.Second {
				t.Errorf("Close took %v, want 1 s at most", time.Since(start))
			}
		})
	})
	t.Run("while it connects", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n, a, _ := pair(t, hang)
			n.SetLink("a", "b", memnet.Link{Cut: true})
			c := call(t.Context(), a, "")
			synctest.Wait()
			a.Close()
			if <-c.done; !transport.NotSent(c.err) || c.took != 0 {
				t.Errorf("got %v after %v, want not sent at once", c.err, c.took)
			}
		})
	})
}
