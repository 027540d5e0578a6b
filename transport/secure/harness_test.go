package secure

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// limit is generous: it only ends tests that hang.
const limit = 30 * time.Second

// known are the secrets of the tests; the bytes of each are one number.
func known(n byte) string {
	s := secret{role: Member}
	for i := range s.seed {
		s.seed[i] = n
	}
	return s.text()
}

func forRole(t testing.TB, r Role, text string) string {
	t.Helper()
	s, err := For(Peer{Role: r}, text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func node(t testing.TB, text string) *Secrets {
	t.Helper()
	s, err := ForNode(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func caller(t testing.TB, text string) *Secrets {
	t.Helper()
	s, err := ForClient(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// wire returns both ends of a TCP connection.
func wire(t testing.TB) (dialled, accepted net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	dialled, err = net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err = ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{dialled, accepted} {
		c.SetDeadline(time.Now().Add(limit))
		t.Cleanup(func() { c.Close() })
	}
	return dialled, accepted
}

// met is what came of a handshake at both ends.
type met struct {
	caller, node       *Conn
	callerErr, nodeErr error
}

// meet lets a caller and a node shake hands.
func meet(t testing.TB, from, to Credentials) met {
	t.Helper()
	dialled, accepted := wire(t)
	return meetOver(t, from, to, dialled, accepted)
}

func meetOver(t testing.TB, from, to Credentials, dialled, accepted net.Conn) met {
	t.Helper()
	var m met
	var both sync.WaitGroup
	both.Go(func() {
		if m.node, m.nodeErr = to.Accept(accepted); m.nodeErr != nil {
			accepted.Close()
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	m.caller, m.callerErr = from.Connect(ctx, dialled)
	both.Wait()
	return m
}

// talks checks that both ends have agreed, and that what one writes the other reads.
func (m met) talks(t testing.TB, as Role) {
	t.Helper()
	if m.callerErr != nil || m.nodeErr != nil {
		t.Fatalf("caller: %v; node: %v", m.callerErr, m.nodeErr)
	}
	if got := m.node.Peer(); got.Role != as {
		t.Errorf("the caller is a %v (%s), want %v", got.Role, got.Doubt, as)
	}
	for _, way := range [][2]*Conn{{m.caller, m.node}, {m.node, m.caller}} {
		if _, err := way[0].Write([]byte("ping")); err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 4)
		if _, err := io.ReadFull(way[1], b); err != nil || string(b) != "ping" {
			t.Errorf("read %q, %v", b, err)
		}
	}
}

// denied checks that the caller was told at once, and sent nothing.
func (m met) denied(t testing.TB) {
	t.Helper()
	if _, ok := errors.AsType[*DeniedError](m.callerErr); !ok {
		t.Errorf("the caller got %v, want a *DeniedError", m.callerErr)
	}
}

func closed(c net.Conn) bool {
	c.SetReadDeadline(time.Now().Add(limit))
	_, err := c.Read(make([]byte, 1))
	e, ok := errors.AsType[net.Error](err)
	return err != nil && !(ok && e.Timeout())
}
