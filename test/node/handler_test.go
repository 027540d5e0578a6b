package node

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// A service mounts Handler where the kubelet can reach it, and so can everyone else.
func TestHandler_ServesOnlyTheProbes(t *testing.T) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		n := c.Start("a")
		c.Eventually("the node has started", func() bool { return n.Started() == nil && n.Health() == nil })
		get := func(h http.Handler, path string) *httptest.ResponseRecorder {
			response := httptest.NewRecorder()
			h.ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
			return response
		}
		for path, want := range map[string]int{
			"/livez": http.StatusOK, "/started": http.StatusOK, "/readyz": http.StatusOK,
			"/": http.StatusNotFound, "/jobs": http.StatusNotFound, "/stream": http.StatusNotFound, "/left": http.StatusNotFound,
		} {
			if got := get(n.Handler(), path); got.Code != want {
				t.Errorf("%s: got %d, want %d", path, got.Code, want)
			}
		}
		if got := get(n.Handler(), "/").Body.String(); !strings.Contains(got, "Node.StatusPage") {
			t.Errorf("the former address of the page says %q, want where the page is", got)
		}
		if got := get(n.StatusPage(), "/"); got.Code != http.StatusOK {
			t.Errorf("the status page: got %d", got.Code)
		}
	})
}
