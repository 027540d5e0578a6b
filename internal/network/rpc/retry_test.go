package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
)

func TestWithGuardedGetBody(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://node", strings.NewReader("body"))
	if err != nil {
		t.Fatal(err)
	}
	guarded := withGuardedGetBody(r)
	body, err := guarded.GetBody()
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := io.ReadAll(body); string(got) != "body" {
		t.Errorf("a retry sends %q, want the body", got)
	}
	cancel()
	if _, err := guarded.GetBody(); !errors.Is(err, context.Canceled) {
		t.Errorf("a retry after the end: got %v, want %v", err, context.Canceled)
	}
}

// serveGoAway responds to the headers of each HTTP/2 request with GOAWAY, as a server that shuts down does.
func serveGoAway(conn net.Conn) {
	defer conn.Close()
	const headers, settings, goAway = 1, 4, 7 // frame types
	_, err := io.CopyN(io.Discard, conn, 24)  // the client's preface
	if err == nil {
		_, err = conn.Write([]byte{3: settings, 8: 0})
	}
	for head := make([]byte, 9); err == nil; {
		if _, err = io.ReadFull(conn, head); err == nil {
			_, err = io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(head)>>8))
		}
		if err == nil && head[3] == headers {
			_, err = conn.Write([]byte{2: 8, 3: goAway, 16: 0})
		}
	}
}

// stuckBody is a request body whose Read blocks until released is closed.
type stuckBody struct {
	released <-chan struct{}
	onClose  func()
}

func (b stuckBody) Read([]byte) (int, error) {
	<-b.released
	return 0, io.EOF
}

func (b stuckBody) Close() error {
	b.onClose()
	return nil
}

// The GOAWAY closes the body, which ends the context while net/http still reads the body. A retry would race with that read.
func TestClients_NoRetryOfACallThatEndsDuringGoAway(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var server sync.WaitGroup
	defer server.Wait()
	defer listener.Close()
	server.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			server.Go(func() { serveGoAway(conn) })
		}
	})
	released := make(chan struct{})
	defer close(released)
	clients := NewClients(dialTCP)
	defer clients.Close()
	for range 20 { // net/http may notice the end of the context before the GOAWAY
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+listener.Addr().String(), stuckBody{released, cancel})
		if err != nil {
			t.Fatal(err)
		}
		retried := false
		r.GetBody = func() (io.ReadCloser, error) {
			retried = true
			return http.NoBody, nil
		}
		if _, err := clients.http.Do(r); !errors.Is(err, context.Canceled) || retried {
			t.Fatalf("got %v, retried: %t; want %v and no retry", err, retried, context.Canceled)
		}
	}
}
