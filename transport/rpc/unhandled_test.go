package rpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/intake"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
	"github.com/raftlease/raftlease/transport/secure"
)

func h2Frame(kind, flags byte, stream uint32, payload string) string {
	return string(binary.BigEndian.AppendUint32([]byte{0, 0, byte(len(payload)), kind, flags}, stream)) + payload
}

// forbidden are n requests of HTTP/2 that net/http refuses by itself, and whose answers may have no byte.
func forbidden(n int) string {
	say := h2Preface + h2Frame(4, 0, 0, "\x00\x04\x00\x00\x00\x00")
	for i := range uint32(n) {
		say += h2Frame(h2Headers, 1|h2EndHeaders, 2*i+1, "\x83\x86\x84\x01\x01x\x00\x02te\x01x")
	}
	return say
}

// G8: requests that never reach the handler are bounded over all connections, and others do not count.
func TestServer_RequestsThatNetHTTPAnswers(t *testing.T) {
	defer func(most int) { mostUnhandled = most }(mostUnhandled)
	mostUnhandled = 3
	n := &node{list: func() *pb.ListResponse { return &pb.ListResponse{} }}
	s := serveWith(t, ServerConfig{Lease: n, Cluster: n, Peer: n})
	defer s.Close(within(t))
	attack := func() net.Conn {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(pingAfter)) // then it would end anyway
		_, _ = io.WriteString(conn, forbidden(1))
		awaitFrames(t, conn, h2Headers, 1)
		return conn
	}
	honest := clients(t, dialTCP).Lease(s.addr)
	calls := func() {
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() {
				if _, err := honest.List(within(t), &pb.ListRequest{}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	}
	calls()
	first := attack()
	for range mostUnhandled {
		attack()
	}
	if _, err := io.Copy(io.Discard, first); os.IsTimeout(err) {
		t.Error("the connection of the oldest is still open")
	}
	calls()
}

type reading struct {
	net.Conn
	r io.Reader
}

func (c reading) Read(b []byte) (int, error) { return c.r.Read(b) }

// G8: a second request is not read while the first has not reached the handler, however the bytes come.
func TestUnhandled_OneAtATime(t *testing.T) {
	split := h2Preface + h2Frame(h2Headers, 0, 1, "a") + h2Frame(h2Continuation, h2EndHeaders, 1, "")
	for name, c := range map[string]struct {
		stream        string
		handles, ends bool
	}{
		"one":                  {stream: forbidden(1)},
		"two":                  {stream: forbidden(2), ends: true},
		"many, handled":        {stream: forbidden(7), handles: true},
		"trailers":             {stream: forbidden(1) + h2Frame(h2Headers, h2EndHeaders, 1, "a")},
		"a reserved bit":       {stream: h2Preface + h2Frame(h2Headers, h2EndHeaders, 1<<31|1, "a") + h2Frame(h2Headers, 0, 3, "a"), ends: true},
		"continued, handled":   {stream: split + h2Frame(h2Headers, 0, 3, "a"), handles: true},
		"the body of HTTP/1.1": {stream: "POST / HTTP/1.1\r\n\r\n" + forbidden(7)},
	} {
		for _, r := range []io.Reader{strings.NewReader(c.stream), iotest.OneByteReader(strings.NewReader(c.stream))} {
			synctest.Test(t, func(t *testing.T) {
				conn := &unhandled{Conn: reading{r: r}, all: intake.NewBytes(1), place: make(chan struct{}, 1)}
				if c.handles {
					go func() {
						for t.Context().Err() == nil {
							time.Sleep(time.Millisecond)
							conn.handled()
						}
					}()
					t.Cleanup(func() { time.Sleep(time.Second) })
				}
				if got, err := io.ReadAll(conn); errors.Is(err, errUnhandled) != c.ends || !c.ends && string(got) != c.stream {
					t.Errorf("%s: got %d of %d bytes, %v", name, len(got), len(c.stream), err)
				}
			})
		}
	}
}

// G8: net/http keeps a hundred times the bytes of a short header field for as long as the call takes.
func TestServer_TooManyHeaderFields(t *testing.T) {
	n := &node{list: func() *pb.ListResponse { return &pb.ListResponse{} }}
	s := serveWith(t, ServerConfig{Lease: n, Cluster: n, Peer: n})
	defer s.Close(within(t))
	for fields, want := range map[int]int{mostFields / 2: http.StatusOK, mostFields + 1: http.StatusBadRequest} {
		r := httptest.NewRequest(http.MethodPost, raftleasev1connect.LeaseServiceListProcedure, strings.NewReader("{}"))
		r = r.WithContext(withCaller(t.Context(), from{peer: secure.Peer{Role: secure.Client}}))
		r.Header.Set("Content-Type", "application/json")
		r.Trailer = http.Header{}
		for i := range fields {
			[]http.Header{r.Header, r.Trailer}[i%2].Set(fmt.Sprint("x", i), "")
		}
		w := httptest.NewRecorder()
		if s.http.Handler.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%d fields: got %d %s, want %d", fields, w.Code, w.Body, want)
		}
	}
}

// G8: a refusal ends a stranger's connection, whatever was asked.
func TestServer_StrangersKeepNoConnection(t *testing.T) {
	n := &node{}
	s := serveTo(t, secure.Peer{}, ServerConfig{Lease: n, Cluster: n, Peer: n, RequestTimeout: 100 * time.Millisecond})
	defer s.Close(within(t))
	for _, say := range []string{"POST /x HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n", "OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n"} {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(limit))
		_, _ = io.WriteString(conn, say)
		if _, err := io.Copy(io.Discard, conn); os.IsTimeout(err) {
			t.Errorf("%q: still open", say)
		}
	}
}

// continuing is a request whose first read writes "100 Continue" to a caller who does not read.
type continuing struct {
	*httptest.ResponseRecorder
	net.Conn
}

func (c continuing) Write(b []byte) (int, error) { return c.Conn.Write(b) }
func (c continuing) Read(b []byte) (int, error)  { return c.Conn.Write(b) }

// G8: nor does that keep its place for longer than a body may take.
func TestReadBody_ContinueThatIsNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := net.Pipe()
		c := continuing{httptest.NewRecorder(), conn}
		r := httptest.NewRequest(http.MethodPost, acquirePath, c)
		r.Header.Set("Expect", "100-continue")
		if err := readBody(c, r, time.Second, intake.NewBytes(maxArriving)); !os.IsTimeout(err) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}
