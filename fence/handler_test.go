package fence

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// hideConnection is a middleware whose ResponseWriter has no Unwrap method.
func hideConnection(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(struct{ http.ResponseWriter }{w}, r)
	})
}

func recoverPanics(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { _ = recover() }()
		next.ServeHTTP(w, r)
	})
}

// put returns the body of a complete response with status 200, and whether there was one.
func put(t *testing.T, c *http.Client, url, name string, token uint64, body io.Reader) (string, bool) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, http.MethodPut, url, body) // the arguments are valid
	SetHeader(req.Header, newGrant(name, token))
	resp, err := c.Do(req)
	if err != nil {
		return "", false
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err == nil && resp.StatusCode == http.StatusOK
}

// The server has no timeouts, and its handler only returns when it is canceled.
func TestHandler_AnOvertakenRequestFails(t *testing.T) {
	bare := func(h http.Handler) http.Handler { return h }
	awaitCancel := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	writeHalf := func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "half")
		<-r.Context().Done()
	}
	for name, c := range map[string]struct {
		middleware func(http.Handler) http.Handler
		serve      http.HandlerFunc
		freezes    bool
	}{
		"before the response":           {middleware: bare, serve: awaitCancel},
		"during the response":           {middleware: bare, serve: writeHalf},
		"a frozen upload":               {middleware: bare, serve: func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }, freezes: true},
		"recovered":                     {middleware: recoverPanics, serve: writeHalf},
		"hidden, during the response":   {middleware: hideConnection, serve: writeHalf},
		"hidden and recovered, earlier": {middleware: func(h http.Handler) http.Handler { return recoverPanics(hideConnection(h)) }, serve: awaitCancel},
	} {
		for protocol, http2 := range map[string]bool{"HTTP1": false, "HTTP2": true} {
			t.Run(name+", "+protocol, func(t *testing.T) {
				started := make(chan struct{})
				server := httptest.NewUnstartedServer(c.middleware(Handler(NewGate(NewMemory()), "x", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/old" {
						close(started)
						c.serve(w, r)
					}
				}))))
				server.EnableHTTP2 = http2
				server.StartTLS()
				defer server.Close()
				var body io.Reader
				frozen, upload := io.Pipe()
				if c.freezes {
					body = frozen
				}
				succeeded := make(chan bool)
				go func() {
					_, ok := put(t, server.Client(), server.URL+"/old", "x", 1, body)
					succeeded <- ok
				}()
				<-started
				if _, ok := put(t, server.Client(), server.URL+"/new", "x", 2, nil); !ok {
					t.Error("the former holder blocks its successor")
				}
				upload.CloseWithError(io.ErrUnexpectedEOF)
				if <-succeeded {
					t.Error("the former holder got a complete response with status 200")
				}
			})
		}
	}
}

// A request is overtaken after its whole response was sent. A proxy then uses its connection for another lease. That request
// must not start with a canceled context, which a plain handler answers with 200.
func TestHandler_AnOvertakenRequestDoesNotSpoilItsConnection(t *testing.T) {
	leaseOf := func(r *http.Request) string { return r.URL.Path[1:] }
	server := httptest.NewServer(HandlerFunc(NewGate(NewMemory()), leaseOf, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Err() != nil {
			return
		}
		w.Header().Set("Content-Length", "6")
		_, _ = io.WriteString(w, "stored")
		if r.Header.Get(HeaderToken) == "1" {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			time.Sleep(50 * time.Millisecond) // meanwhile the server's own read of the connection fails
		}
	})))
	defer server.Close()
	proxy, successor := &http.Client{Transport: &http.Transport{}}, &http.Client{Transport: &http.Transport{}}
	for _, r := range []struct {
		client *http.Client
		name   string
		token  uint64
	}{{proxy, "a", 1}, {successor, "a", 2}, {proxy, "b", 3}, {proxy, "b", 3}} {
		// The proxy may not have noticed yet that its connection is closed. An error is safe; a false success is not.
		if body, ok := put(t, r.client, server.URL+"/"+r.name, r.name, r.token, strings.NewReader("")); ok && body != "stored" {
			t.Errorf("token %d: status 200, but nothing was stored", r.token)
		}
	}
}

// Without a server of net/http, nothing would recover from an abort.
func TestHandler_AnOvertakenRequestGets412WithoutAServer(t *testing.T) {
	gate, started := NewGate(NewMemory()), make(chan struct{})
	h := Handler(gate, "x", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(started)
		<-r.Context().Done()
	}))
	overtaken := make(chan error)
	go func() {
		<-started
		overtaken <- gate.Do(bg, "x", 8, func(context.Context) error { return nil })
	}()
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/", nil)
	SetHeader(r.Header, newGrant("x", 7))
	h.ServeHTTP(w, r)
	response := w.Result()
	response.Request = r
	assertStale(t, Refused(response), 7, 8)
	if err := <-overtaken; err != nil {
		t.Error(err)
	}
}
