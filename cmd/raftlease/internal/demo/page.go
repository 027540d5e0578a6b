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

// pageProxy serves the status page of one node at a fixed address. It picks a node that is not dead, frozen or
// partitioned. It is safe for concurrent use.
type pageProxy struct {
	mu          sync.Mutex
	addrs       map[string]string // by node
	unavailable map[string]bool   // nodes that are dead, frozen or partitioned
	currentNode string            // the node being served; "" until one is chosen
	ctx         context.Context   // ends when the node being served becomes unavailable
	cancel      context.CancelFunc
}

func newPageProxy() *pageProxy {
	return &pageProxy{addrs: map[string]string{}, unavailable: map[string]bool{}}
}

// serve serves the page on ln until stop is called.
func (p *pageProxy) serve(ln net.Listener) (stop func()) {
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: r.In.Context().Value(targetKey{}).(string)})
		},
		ErrorLog:     log.New(io.Discard, "", 0), // the page reconnects by itself
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	s := &http.Server{ErrorLog: proxy.ErrorLog, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		addr, nodeCtx := p.chooseNode()
		if addr == "" {
			http.Error(w, "no node has started yet; reload this page in a moment", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithCancel(context.WithValue(r.Context(), targetKey{}, addr))
		defer cancel()
		defer context.AfterFunc(nodeCtx, cancel)()
		proxy.ServeHTTP(w, r.WithContext(ctx))
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(ln) }) // ends with stop
	return func() {
		s.Close()
		serving.Wait()
	}
}

// targetKey is the context key for the address to which a request is proxied.
type targetKey struct{}

func (p *pageProxy) chooseNode() (addr string, nodeCtx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(p.addrs)) {
		if p.currentNode == "" && !p.unavailable[node] {
			p.currentNode = node
			p.ctx, p.cancel = context.WithCancel(context.Background())
		}
	}
	return p.addrs[p.currentNode], p.ctx
}

// addNode records the address at which a started node serves its status page.
func (p *pageProxy) addNode(node, addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addrs[node] = addr
	delete(p.unavailable, node)
}

// markUnavailable records that a node is about to be killed, frozen or partitioned.
func (p *pageProxy) markUnavailable(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unavailable[node] = true
	if p.currentNode == node {
		p.currentNode = ""
		p.cancel()
	}
}

// markAvailable undoes markUnavailable.
func (p *pageProxy) markAvailable(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.unavailable, node)
}

// openPage serves the page of a child's node until stop is called.
func (c *child) openPage(n *raftlease.Node) (stop func(), err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	c.report(report{Kind: reportPage, Addr: ln.Addr().String()})
	s := &http.Server{Handler: n.StatusPage()}
	go func() { _ = s.Serve(ln) }() // ends with stop
	return func() { s.Close() }, nil
}
