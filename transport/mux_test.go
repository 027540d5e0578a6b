package transport

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/internal/base/errno"
)

func TestListen_Errors(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{})
	busy := m.Addr().String()
	t.Run("a port that is taken", func(t *testing.T) {
		_, err := Listen(Config{Addr: busy})
		if !errno.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), busy) || !strings.Contains(err.Error(), "listen on another one") {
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
