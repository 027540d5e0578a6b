package standby

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/lease"
)

const (
	interval = 200 * time.Millisecond // between lookups of the holder, and between tries of a request
	lastWait = 5 * time.Second        // how long a stopping replica waits for a successor or a response, at least

	// forwarded is the header that marks a forwarded request, and its refusal. Replicas of different
	// versions run together in a rollout, so its name and its meaning must not change.
	forwarded = "Standby-Forwarded"
)

// gate is the handler of every replica. On the holder of a loop, it executes requests. On the other
// replicas, it forwards them to the holder. While no replica is active, it lets them wait.
//
// The gate's server needs rememberConn in its ConnContext.
type gate struct {
	config    Config // with its defaults
	log       *slog.Logger
	errorLog  *log.Logger // for the packages of net/http
	transport *http.Transport

	waiting atomic.Int64 // requests whose last try has failed

	mu         sync.Mutex
	term       *term     // nil unless this replica serves
	holder     *holder   // the last known holder; nil if there is none
	isHeld     bool      // the latest lookup has found a holder
	readyUntil time.Time // a TTL after the store's latest response
	stoppedAt  time.Time // zero until stop is called
	warnedAt   time.Time
}

func newGate(config Config) *gate {
	logger := config.Runner.Logger.With("job", config.Name)
	return &gate{
		config:    config,
		log:       logger,
		errorLog:  slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
		transport: newTransport(config.ForwardTLS),
	}
}

// term is the time during which this replica serves under one grant.
type term struct {
	grant    lease.Grant
	handler  http.Handler
	cutOff   context.Context // ends when the requests in progress must stop
	cut      context.CancelFunc
	requests sync.WaitGroup
	hijacked connSet // connections that outlive their handlers
}

// serve passes requests to handler until the loop's ctx ends. It then gives the requests in progress
// the grace period, interrupts those that remain, and returns when all handlers have returned.
func (g *gate) serve(ctx context.Context, grant lease.Grant, handler http.Handler) {
	t := &term{grant: grant, handler: handler}
	t.cutOff, t.cut = context.WithCancel(context.Background())
	g.log.Info("active", "token", grant.Token)
	g.setTerm(t)
	<-ctx.Done()
	g.setTerm(nil)

	// The grace ends with the lease at the latest, or it would overlap the next holder.
	timer := time.AfterFunc(min(g.config.Grace, grant.Remaining()), t.end)
	defer timer.Stop()
	t.requests.Wait()
	for t.cutOff.Err() == nil && t.hijacked.anyOpen() {
		time.Sleep(interval / 10)
	}
	t.end()
	g.log.Info("no longer active", "lost", grant.Check() != nil)
}

func (g *gate) setTerm(t *term) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.term = t
}

func (t *term) end() {
	t.cut()
	t.hijacked.closeAll()
}

// isActive reports whether this replica executes requests itself.
func (g *gate) isActive() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.term != nil && g.term.grant.Check() == nil
}

// stop prepares the gate for the end of its server. After lastWait, a forwarded request ends once it has
// had the grace period, and requests keep waiting only for a replica that already holds the lease.
func (g *gate) stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stoppedAt = time.Now()
}

// ServeHTTP responds with 503 if no holder has executed the request, and with 502 if one may have.
func (g *gate) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, req.Body, g.config.MaxBody))
	if err != nil {
		status := http.StatusBadRequest
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			status = http.StatusRequestEntityTooLarge
		}
		http.Error(w, "read the body: "+err.Error(), status)
		return
	}
	e := &exchange{gate: g, w: w, req: req, body: body, arrived: time.Now()}
	defer e.stopWaiting()
	resetUnlessFinished(req, e.route)
}

// exchange is one request on its way through the gate.
type exchange struct {
	gate      *gate
	w         http.ResponseWriter
	req       *http.Request // as the server has made it; each try works on a copy
	body      []byte
	arrived   time.Time
	isWaiting bool // it is counted in gate.waiting
}

// route tries the request until a holder takes it, or until it may wait no longer.
func (e *exchange) route() {
	// A forwarded request is neither forwarded again nor kept waiting, because its forwarder tries
	// again. Anyone can set the header, so it grants nothing.
	isForwarded := e.req.Header.Get(forwarded) != ""
	for {
		e.restartWriteTimeout()
		if t := e.gate.admit(); t != nil {
			e.execute(t)
			return
		}
		if isForwarded {
			e.w.Header().Set(forwarded, "refused")
			break
		}
		isSent, err := e.forward()
		if isSent {
			return
		}
		if !e.waitForNextTry() {
			e.warn(err)
			break
		}
	}
	http.Error(e.w, "no active replica was reached; try again", http.StatusServiceUnavailable)
}

// admit adds a request to the current term and returns that term, or nil if this replica is not active.
func (g *gate) admit() *term {
	g.mu.Lock()
	defer g.mu.Unlock()
	// After a freeze, the grant can have expired although the loop's context has not ended yet.
	if g.term == nil || g.term.grant.Check() != nil {
		return nil
	}
	g.term.requests.Add(1)
	return g.term
}

// execute passes a request that t has admitted to its handler.
func (e *exchange) execute(t *term) {
	defer t.requests.Done()
	e.stopWaiting()
	ctx, cancel := context.WithCancel(e.req.Context())
	defer cancel()
	req := e.copyRequest(ctx)
	req.Header.Del(forwarded) // a handler that echoed it would seem to refuse the request
	defer removeUploads(req)

	interrupter := e.interruptAt(t.cutOff, cancel)
	defer interrupter.finish()
	defer func() { // also after a panic, because the server does not close a hijacked connection
		if isHijacked(e.w) {
			t.hijacked.add(connOf(req))
		}
	}()
	t.handler.ServeHTTP(e.w, req)
}

func (e *exchange) copyRequest(ctx context.Context) *http.Request {
	req := e.req.Clone(ctx)
	req.Body = io.NopCloser(bytes.NewReader(e.body))
	req.Header.Del("Expect") // the body has been read; the holder must not ask for it again
	return req
}

// removeUploads removes the temporary files of a form. The server does that only for its own copy of req.
func removeUploads(req *http.Request) {
	if req.MultipartForm != nil {
		_ = req.MultipartForm.RemoveAll()
	}
}

// restartWriteTimeout keeps the wait from using up the server's WriteTimeout. Otherwise a request
// could be executed when its response can no longer be written.
func (e *exchange) restartWriteTimeout() {
	server := e.req.Context().Value(http.ServerContextKey).(*http.Server)
	if server.WriteTimeout > 0 {
		_ = http.NewResponseController(e.w).SetWriteDeadline(time.Now().Add(server.WriteTimeout))
	}
}

// waitForNextTry sleeps until the next try, or reports false if the request must give up.
func (e *exchange) waitForNextTry() bool {
	if time.Since(e.arrived)+interval > e.gate.config.MaxWait || !e.gate.expectsHolder() {
		return false
	}
	if !e.isWaiting {
		e.isWaiting = true
		if e.gate.waiting.Add(1) > int64(e.gate.config.MaxWaiting) {
			return false
		}
	}
	return sleep(e.req.Context(), interval)
}

func (e *exchange) stopWaiting() {
	if e.isWaiting {
		e.isWaiting = false
		e.gate.waiting.Add(-1)
	}
}

// expectsHolder reports whether a wait is still useful. If all replicas stop together, no holder can
// come before they have exited, so their waiting requests would only prolong the outage.
func (g *gate) expectsHolder() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	limit := max(lastWait, g.config.pause()-g.config.Drain) // with a long TTL, the standbys poll less often
	return g.stoppedAt.IsZero() || time.Since(g.stoppedAt) < limit || g.isHeld
}
