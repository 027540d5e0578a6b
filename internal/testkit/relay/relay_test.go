package relay_test

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlease/raftlease/internal/testkit/relay"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// relayedConn is a connection through a relay. Both ends are pipes, so it also works in virtual time.
type relayedConn struct {
	near, far net.Conn
	to, from  relay.Direction
}

// pipeListener is a listener for one connection.
type pipeListener struct {
	conn   chan net.Conn
	closed chan struct{}
}

func (p *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conn:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}
func (p *pipeListener) Close() error {
	close(p.closed)
	return nil
}
func (p *pipeListener) Addr() net.Addr { return nil }

func newRelayedConn(t *testing.T) *relayedConn {
	near, in := net.Pipe()
	out, far := net.Pipe()
	p := &pipeListener{make(chan net.Conn, 1), make(chan struct{})}
	p.conn <- in
	l := &relayedConn{near: near, far: far}
	r := relay.Start(p, func(context.Context) (net.Conn, error) { return out, nil }, &l.to, &l.from)
	t.Cleanup(r.Close)
	return l
}

func send(t *testing.T, c net.Conn, what string) {
	t.Helper()
	if _, err := io.WriteString(c, what); err != nil {
		t.Fatal(err)
	}
}

// expect checks the next bytes that c receives, and returns how long they took to arrive.
func expect(t *testing.T, c net.Conn, want string) time.Duration {
	t.Helper()
	began := time.Now()
	buf := make([]byte, len(want))
	if _, err := io.ReadFull(c, buf); err != nil || string(buf) != want {
		t.Fatalf("got %q, %v, want %q", buf, err, want)
	}
	return time.Since(began)
}

// expectSilence checks that c receives nothing for an hour.
func expectSilence(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(time.Hour))
	if n, err := c.Read(make([]byte, 1)); n > 0 || err == nil {
		t.Error("received data, want none")
	}
	_ = c.SetReadDeadline(time.Time{})
}

func TestRelay_ForwardsBothWays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newRelayedConn(t)
		for range 3 {
			send(t, l.near, "there")
			expect(t, l.far, "there")
			send(t, l.far, "and back")
			expect(t, l.near, "and back")
		}
	})
}

// Data sent during a cut arrives when the cut ends. The other direction is unaffected.
func TestRelay_CutsOneWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newRelayedConn(t)
		l.to.Cut(true)
		send(t, l.near, "held")
		expectSilence(t, l.far)
		send(t, l.far, "free")
		expect(t, l.near, "free")
		send(t, l.near, " back")
		l.to.Cut(false)
		expect(t, l.far, "held back")
	})
}

func TestRelay_DelaysInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newRelayedConn(t)
		l.from.Delay(time.Second)
		send(t, l.far, "slow ")
		synctest.Wait()
		l.from.Delay(0)
		send(t, l.far, "and fast")
		if d := expect(t, l.near, "slow and fast"); d != time.Second {
			t.Errorf("took %v, want 1s", d)
		}
		send(t, l.near, "now")
		if d := expect(t, l.far, "now"); d != 0 {
			t.Errorf("the other direction took %v", d)
		}
	})
}

// A cut delays the closing of a connection just as it delays data.
func TestRelay_EndsWithEitherSide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newRelayedConn(t)
		l.to.Cut(true)
		send(t, l.near, "held")
		l.near.Close()
		expectSilence(t, l.far)
		l.to.Cut(false)
		if got, err := io.ReadAll(l.far); string(got) != "held" || err != nil {
			t.Errorf("the other side got %q, %v", got, err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		l := newRelayedConn(t)
		l.far.Close()
		if _, err := io.ReadAll(l.near); err != nil {
			t.Errorf("the other side: got %v, want EOF", err)
		}
	})
}

func TestRelay_Close(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pipeListener{make(chan net.Conn, 1), make(chan struct{})}
		near, in := net.Pipe()
		p.conn <- in
		var d relay.Direction
		r := relay.Start(p, func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, &d, &d)
		synctest.Wait()
		r.Close()
		if _, err := near.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("read: %v, want EOF", err)
		}
	})
}
