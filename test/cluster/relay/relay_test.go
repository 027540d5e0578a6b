package relay_test

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	_ "github.com/raftlease/raftlease/test/bubble"
	"github.com/raftlease/raftlease/test/cluster/relay"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// line is a connection through a relay. Both its ends are pipes, so that it works
// in virtual time as well.
type line struct {
	near, far net.Conn
	to, from  relay.Direction
}

// pipes is a listener for one connection.
type pipes struct {
	conn   chan net.Conn
	closed chan struct{}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conn:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}
func (p *pipes) Close() error   { close(p.closed); return nil }
func (p *pipes) Addr() net.Addr { return nil }

func newLine(t *testing.T) *line {
	near, in := net.Pipe()
	out, far := net.Pipe()
	p := &pipes{make(chan net.Conn, 1), make(chan struct{})}
	p.conn <- in
	l := &line{near: near, far: far}
	r := relay.Start(p, func(context.Context) (net.Conn, error) { return out, nil }, &l.to, &l.from)
	t.Cleanup(r.Close)
	return l
}

func say(t *testing.T, c net.Conn, what string) {
	t.Helper()
	if _, err := io.WriteString(c, what); err != nil {
		t.Fatal(err)
	}
}

// hears checks what c gets next, and returns how long that took.
func hears(t *testing.T, c net.Conn, want string) time.Duration {
	t.Helper()
	began := time.Now()
	buf := make([]byte, len(want))
	if _, err := io.ReadFull(c, buf); err != nil || string(buf) != want {
		t.Fatalf("got %q, %v, want %q", buf, err, want)
	}
	return time.Since(began)
}

// silent checks that c gets nothing for an hour.
func silent(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(time.Hour))
	if n, err := c.Read(make([]byte, 1)); n > 0 || err == nil {
		t.Error("something came through")
	}
	_ = c.SetReadDeadline(time.Time{})
}

func TestRelay_CarriesBothWays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t)
		for range 3 {
			say(t, l.near, "there")
			hears(t, l.far, "there")
			say(t, l.far, "and back")
			hears(t, l.near, "and back")
		}
	})
}

// What is said during a cut arrives when it is mended; the other way is free.
func TestRelay_CutsOneWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t)
		l.to.Cut(true)
		say(t, l.near, "held")
		silent(t, l.far)
		say(t, l.far, "free")
		hears(t, l.near, "free")
		say(t, l.near, " back")
		l.to.Cut(false)
		hears(t, l.far, "held back")
	})
}

func TestRelay_DelaysInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t)
		l.from.Delay(time.Second)
		say(t, l.far, "slow ")
		synctest.Wait()
		l.from.Delay(0)
		say(t, l.far, "and fast")
		if d := hears(t, l.near, "slow and fast"); d != time.Second {
			t.Errorf("took %v, want 1s", d)
		}
		say(t, l.near, "now")
		if d := hears(t, l.far, "now"); d != 0 {
			t.Errorf("the other way took %v", d)
		}
	})
}

// The end of a connection is held back like everything else that is said.
func TestRelay_EndsWithEitherSide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t)
		l.to.Cut(true)
		say(t, l.near, "held")
		l.near.Close()
		silent(t, l.far)
		l.to.Cut(false)
		if got, err := io.ReadAll(l.far); string(got) != "held" || err != nil {
			t.Errorf("the other side got %q, %v", got, err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t)
		l.far.Close()
		if _, err := io.ReadAll(l.near); err != nil {
			t.Errorf("the other side: %v, want its end", err)
		}
	})
}

func TestRelay_Close(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pipes{make(chan net.Conn, 1), make(chan struct{})}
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
