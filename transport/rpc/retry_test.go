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
	"time"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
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

// Without noRetryAfterCancel, the race detector fails this test. The deadlines vary, so that some pass just as the GOAWAY
// arrives.
func TestClients_CallEndsDuringGoAway(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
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
	for call := range 2000 {
		clients := NewClients(dialTCP)
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(call%200)*10*time.Microsecond)
		_, err := clients.Lease(listener.Addr().String()).Acquire(ctx, &pb.AcquireRequest{Name: "job", Owner: "owner"})
		cancel()
		clients.Close()
		if err == nil {
			t.Fatal("a call succeeded without a response")
		}
	}
}
