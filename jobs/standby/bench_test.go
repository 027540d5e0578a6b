package standby

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
)

// BenchmarkRequest sends one request at a time over loopback, on a connection that the client reuses. The request
// and its response each have a body of the given size. The reverse proxy has its defaults, so it reuses its
// connection to the holder, whereas a standby opens one for each request.
func BenchmarkRequest(b *testing.B) {
	for _, size := range []struct {
		name  string
		bytes int
	}{{"100B", 100}, {"1MiB", maxBody}} {
		b.Run(size.name, func(b *testing.B) {
			body := make([]byte, size.bytes)
			s := newSocketSite(b, func(w http.ResponseWriter, req *http.Request) {
				_, _ = io.Copy(io.Discard, req.Body)
				_, _ = w.Write(body)
			})
			holder, err := url.Parse(s.holder.URL)
			if err != nil {
				b.Fatal(err)
			}
			reverseProxy := httputil.NewSingleHostReverseProxy(holder)
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				// Otherwise the server can close the request's body before the proxy has seen its end.
				_ = http.NewResponseController(w).EnableFullDuplex()
				reverseProxy.ServeHTTP(w, req)
			}))
			defer proxy.Close()
			b.Run("direct", func(b *testing.B) { benchmarkPosts(b, s.holder, body) })
			b.Run("ReverseProxy", func(b *testing.B) { benchmarkPosts(b, proxy, body) })
			b.Run("forwarded", func(b *testing.B) { benchmarkPosts(b, s.standby, body) })
		})
	}
}

func benchmarkPosts(b *testing.B, server *httptest.Server, body []byte) {
	post := func() {
		resp, err := server.Client().Post(server.URL, "application/octet-stream", bytes.NewReader(body))
		if err != nil {
			b.Fatal(err)
		}
		defer resp.Body.Close()
		if n, err := io.Copy(io.Discard, resp.Body); err != nil || n != int64(len(body)) {
			b.Fatalf("got status %d, %d bytes and the error %v", resp.StatusCode, n, err)
		}
	}
	post() // waits for the holder
	b.ReportAllocs()
	for b.Loop() {
		post()
	}
}
