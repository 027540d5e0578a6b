package jobs

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// test/external/browser runs the command itself, on SQLite and on a cluster.

func TestJobsServe_ActsOnlyOnLoopback(t *testing.T) {
	for _, c := range []struct {
		addr    string
		actions bool
		want    string
	}{
		{":7490", true, "127.0.0.1:7490"},
		{"[::1]:7490", true, "[::1]:7490"},
		{"0.0.0.0:7490", false, "0.0.0.0:7490"},
		{"0.0.0.0:7490", true, "want a loopback address"},
		{"[::]:7490", true, "want a loopback address"},
		{"192.0.2.1:7490", true, "want a loopback address"},
		{"7490", false, "want host:port"},
		{"", false, "want host:port"},
	} {
		local, err := resolvePageAddr(c.addr, c.actions)
		if (err == nil && local.String() != c.want) || (err != nil && !(strings.HasPrefix(c.want, "want ") && strings.Contains(err.Error(), c.want))) {
			t.Errorf("%q with actions %v: got %v, %v, want %s", c.addr, c.actions, local, err, c.want)
		}
	}
}

func TestJobsServe_RefusesAForeignHost(t *testing.T) {
	h := requireLoopbackHost(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), slog.New(slog.DiscardHandler))
	for host, want := range map[string]int{
		"localhost": 200, "localhost:8080": 200, "127.0.0.1:7490": 200, "[::1]": 200, "[::1]:7490": 200,
		"": 403, "jobs.example": 403, "localhost.example:7490": 403, "127.0.0.1.example": 403, "0.0.0.0:7490": 403,
	} {
		r, response := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		r.Host = host
		h.ServeHTTP(response, r)
		if response.Code != want {
			t.Errorf("Host %q: status %d, want %d", host, response.Code, want)
		}
	}
}
