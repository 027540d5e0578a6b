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

// testTimeout is a generous limit that only a hung test reaches.
const testTimeout = 30 * time.Second

// fixedSecret returns a node secret whose bytes are all n.
func fixedSecret(n byte) string {
	s := secret{role: Member}
	for i := range s.seed {
		s.seed[i] = n
	}
	return s.text()
}

func secretFor(t testing.TB, r Role, text string) string {
	t.Helper()
	s, err := For(Peer{Role: r}, text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func nodeCredentials(t testing.TB, text string) *Secrets {
	t.Helper()
	s, err := ForNode(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func callerCredentials(t testing.TB, text string) *Secrets {
	t.Helper()
	s, err := ForClient(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// tcpPair returns both ends of a TCP connection.
func tcpPair(t testing.TB) (dialed, accepted net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	dialed, err = net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err = ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{dialed, accepted} {
		c.SetDeadline(time.Now().Add(testTimeout))
		t.Cleanup(func() { c.Close() })
	}
	return dialed, accepted
}

// handshakeResult is the result of a handshake at both ends.
type handshakeResult struct {
	caller, node       *Conn
	callerErr, nodeErr error
}

// handshake performs the handshake between a caller and a node.
func handshake(t testing.TB, from, to Credentials) handshakeResult {
	t.Helper()
	dialed, accepted := tcpPair(t)
	return handshakeOver(t, from, to, dialed, accepted)
}

func handshakeOver(t testing.TB, from, to Credentials, dialed, accepted net.Conn) handshakeResult {
	t.Helper()
	var m handshakeResult
	var both sync.WaitGroup
	both.Go(func() {
		m.node, m.nodeErr = to.Accept(accepted)
		if m.nodeErr != nil {
			accepted.Close()
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	m.caller, m.callerErr = from.Connect(ctx, dialed)
	both.Wait()
	return m
}

// checkConnected checks that the handshake succeeded, that the caller has the given role, and that data flows in both
// directions.
func (m handshakeResult) checkConnected(t testing.TB, as Role) {
	t.Helper()
	if m.callerErr != nil || m.nodeErr != nil {
		t.Fatalf("caller: %v; node: %v", m.callerErr, m.nodeErr)
	}
	if got := m.node.Peer(); got.Role != as {
		t.Errorf("the caller is a %v (%s), want %v", got.Role, got.Doubt, as)
	}
	for _, ends := range [][2]*Conn{{m.caller, m.node}, {m.node, m.caller}} {
		if _, err := ends[0].Write([]byte("ping")); err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 4)
		if _, err := io.ReadFull(ends[1], b); err != nil || string(b) != "ping" {
			t.Errorf("read %q, %v", b, err)
		}
	}
}

// checkDenied checks that the caller's handshake failed with a *DeniedError, so that it sent no request.
func (m handshakeResult) checkDenied(t testing.TB) {
	t.Helper()
	if _, ok := errors.AsType[*DeniedError](m.callerErr); !ok {
		t.Errorf("the caller got %v, want a *DeniedError", m.callerErr)
	}
}

func isClosedByPeer(c net.Conn) bool {
	c.SetReadDeadline(time.Now().Add(testTimeout))
	_, err := c.Read(make([]byte, 1))
	e, ok := errors.AsType[net.Error](err)
	return err != nil && !(ok && e.Timeout())
}
