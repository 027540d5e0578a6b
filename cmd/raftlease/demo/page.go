package demo

import (
	"context"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"

	"github.com/raftlease/raftlease"
)

// pages shows the status page of one node at an address that stays the same: of a node
// that nobody has disturbed. Safe for concurrent use.
type pages struct {
	mu      sync.Mutex
	addrs   map[string]string // by node
	away    map[string]bool   // nodes that are dead, frozen or cut off
	shown   string            // whose page it is; "" when that is to be chosen
	ctx     context.Context   // ends when that node is disturbed
	disturb context.CancelFunc
}

func newPages() *pages { return &pages{addrs: map[string]string{}, away: map[string]bool{}} }

// serve shows the page on ln until stop is called.
func (p *pages) serve(ln net.Listener) (stop func()) {
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: r.In.Context().Value(target{}).(string)})
		},
		ErrorLog:     log.New(io.Discard, "", 0), // the page tries again by itself
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	s := &http.Server{ErrorLog: proxy.ErrorLog, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		addr, disturbed := p.choose()
		if addr == "" {
			http.Error(w, "no node has started yet; reload this page in a moment", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithCancel(context.WithValue(r.Context(), target{}, addr))
		defer cancel()
		defer context.AfterFunc(disturbed, cancel)()
		proxy.ServeHTTP(w, r.WithContext(ctx))
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(ln) }) // ends with stop
	return func() {
		s.Close()
		serving.Wait()
	}
}

// target is the key of the address to which a request goes.
type target struct{}

func (p *pages) choose() (addr string, disturbed context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(p.addrs)) {
		if p.shown == "" && !p.away[node] {
			p.shown = node
			p.ctx, p.disturb = context.WithCancel(context.Background())
		}
	}
	return p.addrs[p.shown], p.ctx
}

// opens says where the page of a node that has started is.
func (p *pages) opens(node, addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addrs[node] = addr
	delete(p.away, node)
}

// leaves says that a node is about to be disturbed.
func (p *pages) leaves(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.away[node] = true
	if p.shown == node {
		p.shown = ""
		p.disturb()
	}
}

// returns takes leaves back.
func (p *pages) returns(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.away, node)
}

// openPage serves the page of a child's node until stop is called.
func (c *child) openPage(n *raftlease.Node) (stop func(), err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	c.report(report{Kind: reportPage, Addr: ln.Addr().String()})
	s := &http.Server{Handler: n.Handler()}
	go func() { _ = s.Serve(ln) }() // ends with stop
	return func() { s.Close() }, nil
}
