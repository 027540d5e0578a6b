package standby

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

const (
	jobName = "tickets/server"

	testWait   = 20 * time.Second
	grace      = defaultGrace
	maxBody    = defaultMaxBody
	maxWaiting = defaultMaxWaiting

	// notice is the time in which a gate learns of a new holder and tries a request again.
	notice = 2 * interval
)

// site is a store and a network for gates, in virtual time. All gates dial from the host "gates".
type site struct {
	*testing.T
	store   *memstore.Store
	network *memnet.Network
	client  *http.Client
	ttl     time.Duration // a test may change it before it starts a gate
	log     logBuffer
}

// logBuffer collects what the gates log.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// inSite runs test in a bubble.
func inSite(t *testing.T, test func(s *site)) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		s := &site{T: t, store: store, network: memnet.New(), ttl: lease.DefaultTTL}
		s.client = &http.Client{Transport: &http.Transport{DialContext: s.dialFrom("client"), DisableKeepAlives: true}}
		t.Cleanup(func() {
			s.store.Close()
			time.Sleep(time.Minute) // the last dials and timers end
		})
		test(s)
	})
}

// newClient returns a client that reuses its connections.
func (s *site) newClient(protocols *http.Protocols) *http.Client {
	client := &http.Client{Transport: &http.Transport{DialContext: s.dialFrom("client"), Protocols: protocols}}
	s.Cleanup(client.CloseIdleConnections)
	return client
}

// onlyHTTP2 selects the protocol that TLS would turn on, but without the encryption.
func onlyHTTP2() *http.Protocols {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return protocols
}

func (s *site) dialFrom(host string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return s.network.Host(host).Dial(ctx, addr)
	}
}

// faultyStore is one replica's path to the store.
type faultyStore struct {
	jobs.Store
	isCut atomic.Bool
	reads atomic.Int64
}

func (f *faultyStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if f.isCut.Load() {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return f.Store.Acquire(ctx, name, owner, ttl)
}

func (f *faultyStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	if f.isCut.Load() {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return f.Store.Renew(ctx, g, ttl)
}

func (f *faultyStore) Release(ctx context.Context, g lease.Grant) error {
	if f.isCut.Load() {
		return lease.ErrUnavailable
	}
	return f.Store.Release(ctx, g)
}

// Get blocks while the path is cut, as on a node without a majority.
func (f *faultyStore) Get(ctx context.Context, name string) (lease.Record, error) {
	f.reads.Add(1)
	if f.isCut.Load() {
		<-ctx.Done()
		return lease.Record{}, lease.ErrUnavailable
	}
	return f.Store.Get(ctx, name)
}

// gateReplica is a gate with its HTTP server.
type gateReplica struct {
	*gate
	site  *site
	host  string
	url   string // what it advertises; a test may change it before the replica competes
	store *faultyStore
	open  atomic.Int64 // calls of ServeHTTP that have not returned
}

// startGate starts a replica that forwards, but does not compete for the lease. A maxWait of 0 turns the wait off.
func (s *site) startGate(host string, maxWait time.Duration) *gateReplica {
	r := s.newGateReplica(host)
	config := r.newConfig()
	config.MaxWait = cmp.Or(maxWait, time.Nanosecond)
	r.gate = newGate(config.withDefaults())
	r.transport.DialContext = s.dialFrom("gates")
	r.serveOn("80", &http.Server{})
	var following sync.WaitGroup
	following.Go(func() { r.follow(s.Context(), r.store) })
	s.Cleanup(following.Wait)
	time.Sleep(notice)
	return r
}

func (s *site) newGateReplica(host string) *gateReplica {
	return &gateReplica{site: s, host: host, url: "http://" + host, store: &faultyStore{Store: s.store}}
}

func (r *gateReplica) newConfig() Config {
	logger := slog.New(slog.NewTextHandler(&r.site.log, nil))
	return Config{Name: jobName, Runner: jobs.Config{Replica: r.host, URL: r.url, TTL: r.site.ttl, Logger: logger}}
}

func (s *site) listen(host, port string) net.Listener {
	listener, err := s.network.Host(host).Listen(host + ":" + port)
	if err != nil {
		s.Fatal(err)
	}
	return listener
}

// serveOn serves the gate on a port of its host.
func (r *gateReplica) serveOn(port string, server *http.Server) {
	server.ConnContext = rememberConn
	server.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.open.Add(1)
		defer r.open.Add(-1)
		r.ServeHTTP(w, req)
	})
	listener := r.site.listen(r.host, port)
	if server.TLSConfig != nil {
		listener = tls.NewListener(listener, server.TLSConfig)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	r.site.Cleanup(func() {
		server.Close()
		serving.Wait()
	})
}

// compete lets the replica serve h whenever it holds the lease. The result stops that, and waits.
func (r *gateReplica) compete(h http.HandlerFunc) (stop func()) {
	runner := jobs.New(r.store, jobs.Config{Replica: r.host, URL: r.url, TTL: r.site.ttl, Logger: slog.New(slog.DiscardHandler)})
	runner.Loop(jobName, func(ctx context.Context, run *jobs.Run) error {
		r.serve(ctx, run.Grant, h)
		return nil
	})
	ctx, cancel := context.WithCancel(r.site.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := runner.Run(ctx); err != nil {
			r.site.Error(err)
		}
	})
	r.site.Cleanup(running.Wait)
	time.Sleep(notice)
	return func() {
		cancel()
		running.Wait()
	}
}

// response has the status 0 if the request has failed, or if its response was broken off.
type response struct {
	status int
	body   string
}

// send sends a request with the given pairs of header names and values, and reads the whole response.
func (r *gateReplica) send(method, body string, header ...string) response {
	req, err := http.NewRequestWithContext(r.site.Context(), method, "http://"+r.host+"/", strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	return readResponse(r.site.client.Do(req))
}

func readResponse(resp *http.Response, err error) response {
	if err != nil {
		return response{}
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return response{body: string(text)}
	}
	return response{resp.StatusCode, string(text)}
}

// begin sends a POST request in the background, and returns when it has ended or is blocked.
func (r *gateReplica) begin(body string) <-chan response {
	result := make(chan response, 1)
	go func() { result <- r.send(http.MethodPost, body) }()
	synctest.Wait()
	return result
}

// dial opens a connection to the replica, and writes request to it.
func (r *gateReplica) dial(request string) net.Conn {
	conn, err := r.site.network.Host("client").Dial(r.site.Context(), r.host+":80")
	if err != nil {
		r.site.Fatal(err)
	}
	r.site.Cleanup(func() { conn.Close() })
	if _, err := io.WriteString(conn, request); err != nil {
		r.site.Fatal(err)
	}
	synctest.Wait()
	return conn
}

func (s *site) want(got response, status int, body string) {
	s.Helper()
	if got.status != status || !strings.HasPrefix(got.body, body) {
		s.Errorf("got status %d and %.60q, want %d and %.60q", got.status, got.body, status, body)
	}
}

// wantElapsed checks the virtual time since began.
func (s *site) wantElapsed(began time.Time, least, most time.Duration) {
	s.Helper()
	if took := time.Since(began); took < least || took > most {
		s.Errorf("it took %v, want %v to %v", took, least, most)
	}
}

// echo responds with name and the request's body.
func echo(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		_, _ = io.WriteString(w, name+":"+string(body))
	}
}

// flood writes until a write fails.
func flood(w http.ResponseWriter, _ *http.Request) {
	for err := error(nil); err == nil; {
		_, err = w.Write(make([]byte, 64<<10))
	}
}

// stream begins a response, and never ends it by itself.
func stream(w http.ResponseWriter, req *http.Request) {
	_, _ = io.WriteString(w, "begun")
	_ = http.NewResponseController(w).Flush()
	<-req.Context().Done()
}
