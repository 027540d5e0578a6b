package transport

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestMux_BothProtocolsOnOnePort(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{})
	join(t, m, "b", nil)
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path) })}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(m.HTTP()) }()
	t.Cleanup(func() { srv.Close(); <-served })

	raftConn := connect(t, m)
	mustWrite(t, raftConn, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
	if refusal, reason := mustReadReply(t, raftConn); refusal != accepted {
		t.Errorf("raft: got refusal %d %q, want none", refusal, reason)
	}
	web := connect(t, m)
	fmt.Fprint(web, "GET /here HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
	res, err := http.ReadResponse(bufio.NewReader(web), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if b, _ := io.ReadAll(res.Body); string(b) != "/here" {
		t.Errorf("HTTP: got %q, want /here", b)
	}

	// Closing the HTTP listener does not affect Raft.
	srv.Close()
	late := connect(t, m)
	mustWrite(t, late, []byte("GET"))
	awaitClosed(t, late)
	again := connect(t, m)
	mustWrite(t, again, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
	if refusal, _ := mustReadReply(t, again); refusal != accepted {
		t.Errorf("raft after HTTP was closed: got refusal %d, want none", refusal)
	}
}

func TestMux_RefusalsGiveReason(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{})
	valid := hello{"c1", "a", "b"}
	check := func(t *testing.T, input []byte, want Refusal, wantText string) {
		t.Helper()
		c := connect(t, m)
		mustWrite(t, c, input)
		if refusal, reason := mustReadReply(t, c); refusal != want || !strings.Contains(reason, wantText) {
			t.Errorf("got %d %q, want %d and a text with %q", refusal, reason, want, wantText)
		}
		if want != accepted {
			awaitClosed(t, c)
		}
	}
	t.Run("before NewRaft", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, valid), RefusedNotFormed, "not in a cluster yet")
	})
	r := join(t, m, "b", nil)
	t.Run("another cluster", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, hello{"c2", "a", "b"}), RefusedCluster, `"c1"`)
	})
	t.Run("another node", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, hello{"c1", "a", "d"}), RefusedNode, `"b"`)
	})
	t.Run("itself", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, hello{"c1", "b", "d"}), RefusedSelf, `"b" itself`)
	})
	t.Run("another version", func(t *testing.T) { check(t, []byte{raftMagic, 99}, RefusedVersion, "99") })
	t.Run("an empty id", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, hello{"c1", "", "b"}), RefusedHello, "own id")
	})
	t.Run("but not a valid hello", func(t *testing.T) { check(t, appendHello([]byte{raftMagic}, valid), accepted, "") })
	t.Run("after Close of raft", func(t *testing.T) {
		open := connect(t, m)
		mustWrite(t, open, appendHello([]byte{raftMagic}, valid))
		mustReadReply(t, open)
		if err := r.Close(); err != nil {
			t.Error(err)
		}
		awaitClosed(t, open)
		check(t, appendHello([]byte{raftMagic}, valid), RefusedNotFormed, "not in a cluster yet")
	})
}

func TestMux_HelloTimeout(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{HelloTimeout: 20 * time.Millisecond})
	join(t, m, "b", nil)
	for what, begin := range map[string][]byte{
		"silent":              nil,
		"half of a hello":     appendHello([]byte{raftMagic}, hello{"c1", "a", "b"})[:4],
		"only the first byte": {raftMagic},
	} {
		t.Run(what, func(t *testing.T) {
			c := connect(t, m)
			mustWrite(t, c, begin)
			io.Copy(io.Discard, c) // returns when the Mux has closed the connection
			eventually(t, "end of the handshake", func() bool { return m.handshakeCount() == 0 })
		})
	}
	// A connection that has identified its protocol has no deadline.
	t.Run("not a raft connection after its handshake", func(t *testing.T) {
		c := connect(t, m)
		mustWrite(t, c, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
		mustReadReply(t, c)
		c.SetReadDeadline(time.Now().Add(5 * m.cfg.HelloTimeout))
		_, err := c.Read(make([]byte, 1))
		if e, ok := err.(net.Error); !ok || !e.Timeout() {
			t.Errorf("got %v, want silence", err)
		}
	})
	t.Run("not HTTP", func(t *testing.T) {
		c := connect(t, m)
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
		timer := time.NewTimer(5 * m.cfg.HelloTimeout)
		defer timer.Stop()
		<-timer.C
		mustWrite(t, c, []byte("ET"))
		if b := await(t, "request", got); b != "GET<nil>" {
			t.Errorf("got %s, want GET", b)
		}
	})
}

func TestMux_MaxUnknown(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{MaxUnknown: 2, HelloTimeout: testTimeout})
	join(t, m, "b", nil)
	unknown := func(n int) func() bool {
		return func() bool { return m.handshakeCount() == n }
	}
	established := connect(t, m)
	mustWrite(t, established, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
	mustReadReply(t, established)
	first := connect(t, m)
	eventually(t, "first connection", unknown(1))
	second := connect(t, m)
	eventually(t, "second connection", unknown(2))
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

func TestListen_Errors(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{})
	busy := m.Addr().String()
	t.Run("a port that is taken", func(t *testing.T) {
		_, err := Listen(Config{Addr: busy})
		if !errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), busy) || !strings.Contains(err.Error(), "listen on another one") {
			t.Errorf("got %v, want address in use with %s and what to do", err, busy)
		}
	})
	for _, addr := range []string{"0.0.0.0:0", ":0", "[::]:0", "192.0.2.1:0", "example.com:0"} {
		t.Run("other machines can reach "+addr, func(t *testing.T) {
			m, err := Listen(Config{Addr: addr})
			if err == nil {
				m.Close()
			}
			if err == nil || !strings.Contains(err.Error(), "Insecure") || !strings.Contains(err.Error(), addr) {
				t.Errorf("got %v, want an error that names %s and Insecure", err, addr)
			}
		})
	}
	t.Run("a name that turns out to be public", func(t *testing.T) {
		_, err := Listen(Config{Addr: "localhost:0", Network: publicLocalhost{}})
		if err == nil || !strings.Contains(err.Error(), "Insecure") {
			t.Errorf("got %v, want an error that names Insecure", err)
		}
	})
	t.Run("Insecure allows it", func(t *testing.T) {
		var log strings.Builder
		listen(t, Config{Addr: "0.0.0.0:0", Insecure: true, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
		if !strings.Contains(log.String(), "[WARN]  there is no secret") {
			t.Errorf("the log does not warn of it: %s", &log)
		}
	})
	t.Run("localhost is allowed", func(t *testing.T) { listen(t, Config{Addr: "localhost:0"}) })
	t.Run("all invalid fields at once", func(t *testing.T) {
		_, err := Listen(Config{Addr: "x", HelloTimeout: -1, MaxUnknown: -1})
		for _, field := range []string{"Addr", "HelloTimeout", "MaxUnknown"} {
			if err == nil || !strings.Contains(err.Error(), field) {
				t.Errorf("got %v, want an error that names %s", err, field)
			}
		}
	})
}

// publicLocalhost is a network on which localhost resolves to the wildcard address.
type publicLocalhost struct{ tcp }

func (publicLocalhost) Listen(string) (net.Listener, error) { return TCP().Listen("0.0.0.0:0") }

func TestMux_Close(t *testing.T) {
	checkNoLeaks(t)
	m, err := Listen(Config{Addr: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	NewRaft(m, RaftConfig{Cluster: "c1", ID: "b"})
	silent := connect(t, m)
	eventually(t, "silent connection", func() bool { return m.handshakeCount() == 1 })
	stream := connect(t, m)
	mustWrite(t, stream, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
	mustReadReply(t, stream)
	web := connect(t, m) // never accepted from m.HTTP
	mustWrite(t, web, []byte("GET"))
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{silent, stream, web} {
		awaitClosed(t, c)
	}
	if err := m.Close(); err != nil {
		t.Errorf("second Close: %v", err)
	}
	if _, err := m.HTTP().Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v from Accept, want net.ErrClosed", err)
	}
	again, err := Listen(Config{Addr: m.Addr().String()})
	if err != nil {
		t.Fatalf("the port was not released: %v", err)
	}
	again.Close()

	r := NewRaft(m, RaftConfig{Cluster: "c1", ID: "b"})
	if !r.IsShutdown() {
		t.Error("a raft transport on a closed Mux runs")
	}
}

// A temporary Accept error, such as a lack of file descriptors, does not close the node's port.
func TestMux_SurvivesAcceptError(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{Addr: "127.0.0.1:0", Network: &flakyNetwork{}})
	join(t, m, "b", nil)
	c := connect(t, m)
	mustWrite(t, c, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
	if refusal, _ := mustReadReply(t, c); refusal != accepted {
		t.Errorf("got refusal %d, want none", refusal)
	}
}

// flakyNetwork is a network whose first Accept fails.
type flakyNetwork struct{ tcp }

func (flakyNetwork) Listen(addr string) (net.Listener, error) {
	ln, err := TCP().Listen(addr)
	return &flakyListener{Listener: ln}, err
}

type flakyListener struct {
	net.Listener
	failed bool
}

func (l *flakyListener) Accept() (net.Conn, error) {
	if !l.failed {
		l.failed = true
		return nil, syscall.EMFILE
	}
	return l.Listener.Accept()
}
