package waiting

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// httpClient calls the HTTP API of one member, for the lease "order".
type httpClient struct {
	addr      string
	transport *http.Transport
}

func (c *distantCluster) openHTTP(node int) httpClient {
	transport := &http.Transport{MaxIdleConnsPerHost: 1000, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.network.Host(clientHost).Dial(ctx, addr)
	}}
	c.Cleanup(transport.CloseIdleConnections)
	return httpClient{c.nodes[node].Addr(), transport}
}

// wait returns the token of the grant, or 0 if the request fails.
func (h httpClient) wait(owner string, callID int, timeout time.Duration) uint64 {
	return h.post("Acquire", fmt.Sprintf(`{"name":"order","owner":%q,"ttl":15000,"wait":true,"callId":%d}`, owner, callID), timeout)
}

func (h httpClient) release(owner string, token uint64) {
	h.post("Release", fmt.Sprintf(`{"name":"order","owner":%q,"token":%d}`, owner, token), time.Second)
}

func (h httpClient) post(method, body string, timeout time.Duration) (token uint64) {
	req, _ := http.NewRequest(http.MethodPost, "http://"+h.addr+"/raftlease.v1.LeaseService/"+method, strings.NewReader(body))
	req.Header = http.Header{"Content-Type": {"application/json"}, "Connect-Timeout-Ms": {fmt.Sprint(timeout.Milliseconds())}}
	res, err := h.transport.RoundTrip(req)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	var granted struct{ Token uint64 }
	if text, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK || json.Unmarshal(text, &granted) != nil {
		return 0
	}
	return granted.Token
}

// The Python and TypeScript clients wait without a limit by repeating a request with call ID 1. With a short TTL, that
// request is close to its timeout before they repeat it.
func TestHTTP_WaiterThatRepeatsKeepsItsTurn(t *testing.T) {
	for name, test := range map[string]struct {
		callID    int
		sentAt    []time.Duration
		keepsTurn bool
	}{
		"before its second request": {1, []time.Duration{500 * time.Millisecond}, true},
		"with another call ID":      {7, []time.Duration{100 * time.Millisecond, 500 * time.Millisecond}, true},
		"a single request":          {7, []time.Duration{500 * time.Millisecond}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, time.Millisecond, time.Millisecond, func(c *distantCluster) {
				var callers sync.WaitGroup
				remote := c.openHTTP(1)
				callers.Go(func() { lease.Run(c.Context(), c.nodes[0], orderJob(0), workFor(50*time.Millisecond)) })
				time.Sleep(20 * time.Millisecond)
				callers.Go(func() { wasteGrants(c.T, c.nodes[0], time.Second) })
				for _, at := range test.sentAt {
					callers.Go(func() {
						time.Sleep(at)
						remote.wait("remote", test.callID, time.Second)
					})
				}
				time.Sleep(950 * time.Millisecond)
				err := lease.Run(c.Context(), c.nodes[0], orderJob(time.Second), workFor(0))
				if overtaken := err == nil; overtaken == test.keepsTurn {
					c.Errorf("overtaken by a later waiter: %v", overtaken)
				}
				callers.Wait()
			})
		})
	}
}
