package standby

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

func TestGate_StalledClientDoesNotBlockTheHandover(t *testing.T) {
	for request, limit := range map[string]time.Duration{
		"GET / HTTP/1.1\r\nHost: a\r\n\r\n":                       grace, // reads nothing
		"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n": 0,     // never sends its body
	} {
		inSite(t, func(s *site) {
			a := s.startGate("a", 0)
			stop := a.compete(flood)
			a.dial(request)
			began := time.Now()
			stop()
			s.wantElapsed(began, limit, limit)
		})
	}
}

// A handler for WebSockets takes over its connection, and blocks in a read that ignores the context.
func TestGate_EndsAnUpgradedConnection(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", 0), s.startGate("b", 0)
		stop := a.compete(func(w http.ResponseWriter, _ *http.Request) {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				s.Error(err)
				return
			}
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			_, _ = io.Copy(conn, conn)
		})
		conn := b.dial(upgradeRequest)
		reader := bufio.NewReader(conn)
		if resp, err := http.ReadResponse(reader, nil); err != nil || resp.StatusCode != 101 {
			s.Fatalf("got %v and the error %v, want an upgrade", resp, err)
		}
		fmt.Fprint(conn, "ping")
		began := time.Now()
		stop()
		if got, _ := io.ReadAll(reader); string(got) != "ping" {
			s.Errorf("got %q, want the echo", got)
		}
		s.wantElapsed(began, grace, 2*grace+notice)
	})
}

// A client vanishes during a download, so the server cannot even send the reset of its stream.
func TestGate_StalledHTTP2ClientDoesNotBlockTheHandover(t *testing.T) {
	for _, via := range []string{"a", "b"} {
		inSite(t, func(s *site) {
			replicas := map[string]*gateReplica{"a": s.startGate("a", 0), "b": s.startGate("b", 0)}
			replicas[via].serveOn("81", &http.Server{Protocols: onlyHTTP2()})
			stop := replicas["a"].compete(func(w http.ResponseWriter, req *http.Request) {
				_ = http.NewResponseController(w).Flush()
				time.Sleep(time.Second)
				flood(w, req)
			})
			resp, err := s.newClient(onlyHTTP2()).Get("http://" + via + ":81/")
			if err != nil {
				s.Fatal(err)
			}
			defer resp.Body.Close()
			defer s.network.Reset("client")
			s.network.SetLink(via, "client", memnet.Link{Cut: true})
			time.Sleep(time.Minute)
			go stop()
			time.Sleep(grace + patience + notice)
			if record, _ := s.store.Get(s.Context(), jobName); record.Held() {
				s.Errorf("through %s: the holder keeps its lease", via)
			}
			time.Sleep(grace) // a standby's grace begins only now
			if replicas[via].open.Load() > 0 {
				s.Errorf("through %s: the request is still in progress", via)
			}
		})
	}
}

// A load balancer sends all requests over one connection. The handler of the interrupted one is slow to return.
func TestGate_InterruptSparesOtherRequestsOnAnHTTP2Connection(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", testWait), s.startGate("b", testWait)
		a.serveOn("81", &http.Server{Protocols: onlyHTTP2()})
		stop := a.compete(func(w http.ResponseWriter, req *http.Request) {
			stream(w, req)
			time.Sleep(5 * patience)
		})
		b.compete(echo("b"))
		client := s.newClient(onlyHTTP2())
		open, err := client.Get("http://a:81/")
		go stop()
		time.Sleep(interval)
		s.want(readResponse(client.Post("http://a:81/", "", strings.NewReader("x"))), 200, "b:x")
		s.want(readResponse(open, err), 0, "begun")
	})
}

const upgradeRequest = "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n"

// echoInBackground leaves its connection to a goroutine, as many handlers for WebSockets do.
func echoInBackground(w http.ResponseWriter, _ *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
	go func() {
		defer conn.Close()
		_, _ = io.Copy(conn, conn)
	}()
}

func TestGate_HijackedConnectionDoesNotOutliveTheLease(t *testing.T) {
	for _, via := range []string{"a", "b"} {
		inSite(t, func(s *site) {
			a, b := s.startGate("a", 0), s.startGate("b", 0)
			a.compete(echoInBackground)
			b.compete(echo("b"))
			conn := map[string]*gateReplica{"a": a, "b": b}[via].dial(upgradeRequest)
			reader := bufio.NewReader(conn)
			if resp, err := http.ReadResponse(reader, nil); err != nil || resp.StatusCode != 101 {
				s.Fatalf("got %v and the error %v, want an upgrade", resp, err)
			}
			began := time.Now()
			time.AfterFunc(time.Minute, func() { a.store.isCut.Store(true) })
			for err := error(nil); err == nil; time.Sleep(interval) {
				hasSuccessor := b.isActive()
				fmt.Fprintln(conn, "ping")
				if _, err = reader.ReadString('\n'); err == nil && hasSuccessor {
					s.Fatalf("through %s: the former holder responds beside its successor", via)
				}
			}
			s.wantElapsed(began, time.Minute, time.Minute+s.ttl+grace)
		})
	}
}

// The remaining tests need real sockets, and so run in real time.

var soon = poll.Every(10*time.Millisecond, time.Minute)

// socketSite is a holder and a standby on real sockets.
type socketSite struct {
	gate            *gate // the holder's
	holder, standby *httptest.Server
	stop            func() // stops the holder's runner, and waits
}

func newSocketSite(t testing.TB, h http.HandlerFunc) *socketSite {
	store := memstore.New()
	ctx, cancel := context.WithCancel(t.Context())
	var following, running sync.WaitGroup
	start := func(g *gate) *httptest.Server {
		server := httptest.NewUnstartedServer(g)
		server.Config.ConnContext = rememberConn
		server.Start()
		t.Cleanup(server.Close)
		following.Go(func() { g.follow(t.Context(), store) })
		return server
	}
	config := Config{Name: jobName, Runner: jobs.Config{TTL: time.Minute, Logger: slog.New(slog.DiscardHandler)}}.withDefaults()
	s := &socketSite{gate: newGate(config)}
	s.holder, s.standby = start(s.gate), start(newGate(config))
	s.stop = func() {
		cancel()
		running.Wait()
	}
	runner := jobs.New(store, jobs.Config{URL: s.holder.URL, TTL: time.Minute, Logger: config.Runner.Logger})
	runner.Loop(jobName, func(ctx context.Context, run *jobs.Run) error {
		s.gate.serve(ctx, run.Grant, h)
		return nil
	})
	running.Go(func() { _ = runner.Run(ctx) })
	t.Cleanup(func() {
		s.stop()
		following.Wait()
		store.Close()
	})
	return s
}

// beginOnSocket sends request, and reads the header of its response.
func beginOnSocket(t *testing.T, server *httptest.Server, request string) (net.Conn, *http.Response) {
	t.Helper()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if server.TLS != nil {
		config := server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
		config.ServerName = "example.com"
		conn = tls.Client(conn, config)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(conn, request)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	return conn, resp
}

// Only a reset tells an HTTP/1.0 client that a response is unfinished. A finished one must get no reset.
func TestGate_InterruptedHTTP10ResponseDoesNotLookComplete(t *testing.T) {
	large := strings.Repeat("x", 8<<20)
	s := newSocketSite(t, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/large" {
			fmt.Fprint(w, large)
		} else {
			stream(w, req)
		}
	})
	open := map[string]*http.Response{}
	for name, server := range map[string]*httptest.Server{"holder": s.holder, "standby": s.standby} {
		_, resp := beginOnSocket(t, server, "GET /large HTTP/1.0\r\n\r\n")
		if got := readResponse(resp, nil); got != (response{200, large}) {
			t.Errorf("%s: got status %d and %d of %d bytes", name, got.status, len(got.body), len(large))
		}
		_, open[name] = beginOnSocket(t, server, "GET / HTTP/1.0\r\n\r\n")
	}
	s.stop()
	for name, resp := range open {
		if _, err := io.ReadAll(resp.Body); err == nil {
			t.Errorf("%s: the interrupted response looks complete", name)
		}
	}
}

// Over TLS, the server announces the close of a connection, and that marks the end of an HTTP/1.0 response.
func TestGate_AbortedHTTP10ResponseOverTLSDoesNotLookComplete(t *testing.T) {
	abort := make(chan struct{})
	s := newSocketSite(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "begun")
		_ = http.NewResponseController(w).Flush()
		<-abort
		panic(http.ErrAbortHandler) // to a standby, this looks like a crash of the holder
	})
	open := map[string]*http.Response{}
	for name, plain := range map[string]*httptest.Server{"holder": s.holder, "standby": s.standby} {
		server := httptest.NewUnstartedServer(plain.Config.Handler)
		server.Config.ConnContext = rememberConn
		server.StartTLS()
		t.Cleanup(server.Close)
		_, open[name] = beginOnSocket(t, server, "GET / HTTP/1.0\r\n\r\n")
	}
	close(abort)
	for name, resp := range open {
		if _, err := io.ReadAll(resp.Body); err == nil {
			t.Errorf("%s: the aborted response looks complete", name)
		}
	}
}

// The server leaves such a connection open, so it could be served beside the next holder.
func TestGate_HijackedConnectionOfAHandlerThatPanicsEndsWithTheTerm(t *testing.T) {
	s := newSocketSite(t, func(w http.ResponseWriter, req *http.Request) {
		echoInBackground(w, req)
		panic(http.ErrAbortHandler)
	})
	conn, _ := beginOnSocket(t, s.holder, upgradeRequest)
	s.stop()
	fmt.Fprintln(conn, "hello")
	if n, _ := conn.Read(make([]byte, 1)); n > 0 {
		t.Error("the former holder still responds")
	}
}

// A term can last for months.
func TestGate_ForgetsHijackedConnectionsThatAreClosed(t *testing.T) {
	s := newSocketSite(t, echoInBackground)
	soon(t, "the holder is active", s.gate.isActive)
	current := s.gate.admit()
	current.requests.Done()
	for range 100 {
		conn, _ := beginOnSocket(t, s.holder, upgradeRequest)
		_ = conn.(*net.TCPConn).CloseWrite()
		_, _ = io.ReadAll(conn) // until the handler's goroutine has closed its end
	}
	current.hijacked.mu.Lock()
	defer current.hijacked.mu.Unlock()
	if n := len(current.hijacked.conns); n > 10 {
		t.Errorf("the term keeps %d of 100 closed connections", n)
	}
}
