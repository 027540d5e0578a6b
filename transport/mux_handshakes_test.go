package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// listenerNetwork is a network that listens with a given listener.
type listenerNetwork struct {
	Network
	listener net.Listener
}

func (n listenerNetwork) Listen(string) (net.Listener, error) { return n.listener, nil }

// hostConn is a connection from a host that records whether it was closed.
type hostConn struct {
	net.Conn
	host   byte
	closed bool
}

func (v *hostConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, v.host)} }

func (v *hostConn) Close() error {
	v.closed = true
	return nil
}

// A flood can fill all handshake slots within one round trip of a distant member. The flood must evict only its own
// handshakes.
func TestMux_FloodEvictsItsOwnHandshakes(t *testing.T) {
	m := listen(t, Config{MaxUnknown: 3})
	conns := []*hostConn{{host: 1}, {host: 9}, {host: 9}, {host: 9}, {host: 2}}
	for _, v := range conns {
		m.trackHandshake(v)
	}
	for i, want := range []bool{false, true, true, false, false} {
		if got := conns[i].closed; got != want {
			t.Errorf("connection %d: closed is %v, want %v", i, got, want)
		}
	}
}

func TestMux_HelloTimeout(t *testing.T) {
	// Each case has a connection to a new Mux, in virtual time.
	run := func(name string, test func(t *testing.T, m *Mux, c net.Conn)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ln := newChanListener(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7400})
				m := listen(t, Config{Network: listenerNetwork{listener: ln}, HelloTimeout: 20 * time.Millisecond})
				joinCluster(t, m, "b", nil)
				c, server := net.Pipe()
				defer c.Close()
				ln.put(server)
				test(t, m, c)
			})
		})
	}
	for what, begin := range map[string][]byte{
		"silent":              nil,
		"half of a hello":     appendHello([]byte{raftMagic}, hello{"c1", "a", "b"})[:4],
		"only the first byte": {raftMagic},
	} {
		run(what, func(t *testing.T, m *Mux, c net.Conn) {
			if begin != nil { // unlike TCP, a pipe delivers an empty write
				mustWrite(t, c, begin)
			}
			io.Copy(io.Discard, c) // returns when the Mux has closed the connection
			eventually(t, "end of the handshake", func() bool { return m.handshakeCount() == 0 })
		})
	}
	// A connection that has identified its protocol has no deadline.
	run("not a raft connection after its handshake", func(t *testing.T, m *Mux, c net.Conn) {
		mustWrite(t, c, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
		mustReadReply(t, c)
		c.SetReadDeadline(time.Now().Add(5 * m.cfg.HelloTimeout))
		_, err := c.Read(make([]byte, 1))
		if e, ok := err.(net.Error); !ok || !e.Timeout() {
			t.Errorf("got %v, want silence", err)
		}
	})
	run("not HTTP", func(t *testing.T, m *Mux, c net.Conn) {
		mustWrite(t, c, []byte("G"))
		s, err := m.HTTP().Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		got := make(chan string, 1)
		go func() {
			b := make([]byte, 3)
			n, err := io.ReadFull(s, b)
			got <- fmt.Sprint(string(b[:n]), err)
		}()
		time.Sleep(5 * m.cfg.HelloTimeout)
		mustWrite(t, c, []byte("ET"))
		if b := await(t, "request", got); b != "GET<nil>" {
			t.Errorf("got %s, want GET", b)
		}
	})
}

func TestMux_MaxUnknown(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{MaxUnknown: 2, HelloTimeout: testTimeout})
	joinCluster(t, m, "b", nil)
	hasHandshakes := func(n int) func() bool {
		return func() bool { return m.handshakeCount() == n }
	}
	established := connect(t, m)
	mustWrite(t, established, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
	mustReadReply(t, established)
	first := connect(t, m)
	eventually(t, "first connection", hasHandshakes(1))
	second := connect(t, m)
	eventually(t, "second connection", hasHandshakes(2))
	third := connect(t, m)
	awaitClosed(t, first)
	for _, c := range []net.Conn{second, third} {
		mustWrite(t, c, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
		if refusal, reason := mustReadReply(t, c); refusal != accepted {
			t.Errorf("got %d %q, want no refusal", refusal, reason)
		}
	}
	established.SetReadDeadline(time.Now().Add(time.Millisecond))
	if _, err := established.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %v, want a connection to stay open after its handshake", err)
	}
}
