package clients

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"sync"
	"testing"
	"time"
)

// checkFirstStart checks that a client's program waits without a warning while a new cluster grants nothing. The program
// takes the arguments of python/waiter.py.
func checkFirstStart(t *testing.T, interpreter, program string) {
	const delay = 11 * time.Second // a call gives up after 10 s, and only then is its error logged
	firstCall := sync.OnceValue(time.Now)
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Raftlease-Cluster", "c")
		body := map[string]any{"token": 1, "ttl": 15_000}
		if time.Since(firstCall()) < delay {
			w.WriteHeader(http.StatusServiceUnavailable)
			detail := map[string]any{"code": "unavailable", "starting": map[string]any{"kind": "first", "remaining": 9_000}}
			body = map[string]any{"message": "no grant yet", "error": detail}
		}
		_ = json.NewEncoder(w).Encode(body) // the client may have given up
	}))
	defer member.Close()
	out, err := exec.CommandContext(t.Context(), interpreter, program, "first", "15000", member.Listener.Addr().String()).CombinedOutput()
	if err != nil || len(out) > 0 {
		t.Errorf("got %v, want a run without output:\n%s", err, out)
	}
}
