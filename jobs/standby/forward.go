package standby

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

const (
	lookupTimeout   = 2 * time.Second
	warningInterval = 10 * time.Second // between log lines about requests that could not be forwarded
)

// newTransport returns a transport that reuses no connection: if the holder closed an idle one, a
// request's outcome would be unknown.
func newTransport(config *tls.Config) *http.Transport {
	if config != nil {
		config = config.Clone()
		config.NextProtos = nil // a server that shares the configuration adds HTTP/2, which this transport lacks
	}
	return &http.Transport{
		DisableKeepAlives:   true,
		DisableCompression:  true,
		DialContext:         (&net.Dialer{Timeout: time.Second}).DialContext,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: 10 * time.Second, // a handshake with a frozen holder outlives its request
	}
}

// bufferPool holds the buffers through which responses are copied.
type bufferPool struct{ pool sync.Pool }

type copyBuffer = [32 << 10]byte

var buffers = &bufferPool{sync.Pool{New: func() any { return new(copyBuffer) }}}

func (p *bufferPool) Get() []byte  { return p.pool.Get().(*copyBuffer)[:] }
func (p *bufferPool) Put(b []byte) { p.pool.Put((*copyBuffer)(b)) }

var errRefused = errors.New("the replica at this URL is not active")

// holder is a replica to which the gate forwards requests.
type holder struct {
	url    *url.URL
	cutOff context.Context // ends when the requests that were forwarded to it must stop
	cut    context.CancelFunc
}

// follow keeps track of the holder until ctx ends.
func (g *gate) follow(ctx context.Context, store jobs.Store) {
	ttl := g.config.ttl()
	known := ""               // the address of the last known holder
	trustedFrom := time.Now() // its requests may go on for a TTL from this time
	for ctx.Err() == nil {
		address, err := lookUpHolder(ctx, store, g.config.Name)
		if err == nil {
			trustedFrom = time.Now()
		} else {
			address = known // the last known holder is safe to try, because it checks its own grant
		}

		g.mu.Lock()
		g.isHeld = err == nil && address != ""
		if err == nil {
			g.readyUntil = time.Now().Add(ttl)
		}
		// Without the store, the gate cannot tell whether the holder is frozen.
		mayBeFrozen := time.Since(trustedFrom) >= ttl
		isClosing := !g.stoppedAt.IsZero() && time.Since(g.stoppedAt)+g.config.Grace >= lastWait
		if address != known || mayBeFrozen || isClosing {
			g.replaceHolder(ctx, address)
			known, trustedFrom = address, time.Now()
		}
		g.mu.Unlock()
		sleep(ctx, interval)
	}
}

// lookUpHolder returns the URL of the loop's holder, or "" if the store says that there is none.
func lookUpHolder(ctx context.Context, store jobs.Store, name string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	address, err := jobs.HolderURL(ctx, store, name)
	if errors.Is(err, jobs.ErrNoHolder) {
		return "", nil
	}
	return address, err
}

// replaceHolder directs later requests to address, and ends the earlier ones after the grace period.
// It does so even if the address is the same. The caller holds g.mu.
func (g *gate) replaceHolder(ctx context.Context, address string) {
	if g.holder != nil {
		time.AfterFunc(g.config.Grace, g.holder.cut)
		g.holder = nil
	}
	if target, err := url.Parse(address); err == nil && target.Host != "" {
		cutOff, cut := context.WithCancel(ctx)
		g.holder = &holder{url: target, cutOff: cutOff, cut: cut}
	}
}

// isReady reports whether this replica is active, or has reached the store within the last TTL. Any other
// replica cannot learn of a new holder, so a load balancer should not send requests to it.
func (g *gate) isReady() bool {
	if g.isActive() {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Now().Before(g.readyUntil)
}

// forward passes the request to the last known holder. If that holder has certainly not executed the
// request, forward writes nothing, and returns false and the reason. If no holder is known, the
// reason is nil.
func (e *exchange) forward() (isSent bool, err error) {
	e.gate.mu.Lock()
	h := e.gate.holder
	e.gate.mu.Unlock()
	if h == nil {
		return false, nil
	}
	ctx, cancel := context.WithCancel(e.req.Context())
	defer cancel()
	stop := context.AfterFunc(h.cutOff, cancel) // a frozen holder never closes a connection
	defer stop()

	f := &forwarding{exchange: e, holder: h, cancel: cancel}
	defer f.finish()
	req := e.copyRequest(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: f.markSent}))
	req.Header.Set(forwarded, "1")
	proxy := httputil.NewSingleHostReverseProxy(h.url)
	proxy.Transport = e.gate.transport
	proxy.BufferPool = buffers
	proxy.ErrorLog = e.gate.errorLog
	proxy.ModifyResponse = f.acceptResponse
	proxy.ErrorHandler = f.handleError
	proxy.ServeHTTP(e.w, req)
	return f.isSent, f.err
}

// forwarding is one try to pass a request to a holder. The reverse proxy reports its progress to it.
type forwarding struct {
	exchange    *exchange
	holder      *holder
	cancel      context.CancelFunc
	isSent      bool // the holder may have executed the request
	err         error
	interrupter *interrupter // nil until the response begins, so that a 502 can still be written
}

func (f *forwarding) markSent(httptrace.GotConnInfo) {
	f.isSent = true
	f.exchange.stopWaiting() // now, because the response to a long poll can begin much later
}

func (f *forwarding) acceptResponse(resp *http.Response) error {
	if resp.Header.Get(forwarded) != "" {
		f.isSent = false
		return errRefused
	}
	f.interrupter = f.exchange.interruptAt(f.holder.cutOff, f.cancel)
	return nil
}

func (f *forwarding) handleError(w http.ResponseWriter, _ *http.Request, err error) {
	f.err = fmt.Errorf("holder %s: %w", f.holder.url.Redacted(), err)
	if f.isSent {
		f.exchange.warn(f.err)
		http.Error(w, "the request may have been executed", http.StatusBadGateway)
	}
}

func (f *forwarding) finish() {
	if f.interrupter != nil {
		f.interrupter.finish()
	}
}

// warn logs why the request could not be forwarded. Without it, a wrong URL would look like a takeover.
func (e *exchange) warn(err error) {
	hasClientLeft := e.req.Context().Err() != nil
	if err != nil && !hasClientLeft && e.gate.claimWarning() {
		e.gate.log.Warn("cannot forward a request", "err", err)
	}
}

// claimWarning reports true at most once per warningInterval.
func (g *gate) claimWarning() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.warnedAt) < warningInterval {
		return false
	}
	g.warnedAt = time.Now()
	return true
}
