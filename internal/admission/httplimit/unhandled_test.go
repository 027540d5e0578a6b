package rpc

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
	"github.com/raftlease/raftlease/transport/secure"
)

// forbidden are n requests of HTTP/2 that net/http refuses by itself, and whose answers may have no byte.
func forbidden(n int) []byte {
	const headers = "\x83\x86\x84\x01\x01x\x00\x02te\x01x"
	say := []byte(h2Preface + "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x04\x00\x00\x00\x00")
	for i := range uint32(n) {
		say = append(binary.BigEndian.AppendUint32(append(say, 0, 0, byte(len(headers)), h2Headers, 5), 2*i+1), headers...)
	}
	return say
}

// G8: requests that never reach the handler are bounded over all connections, and others do not count.
func TestServer_RequestsThatNetHTTPAnswers(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	defer func(most int) { mostUnhandled = most }(mostUnhandled)
	mostUnhandled = 100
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
		_, _ = conn.Write(forbidden(60))
		awaitFrames(t, conn, h2Headers, 60)
		return conn
	}
	honest := clients(t, dialTCP).Lease(s.addr)
	calls := func() {
		for range 2 * mostUnhandled {
			if _, err := honest.List(within(t), &pb.ListRequest{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	calls()
	first := attack()
	attack()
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

func TestUnhandled_CountsRequests(t *testing.T) {
	for stream, want := range map[string]int{string(forbidden(7)): 7, string(forbidden(7)[:len(forbidden(7))-1]): 6, "POST / HTTP/1.1\r\n\r\n" + string(forbidden(7)): 0} {
		for _, r := range []io.Reader{strings.NewReader(stream), iotest.OneByteReader(strings.NewReader(stream))} {
			c := &unhandled{Conn: reading{r: r}, all: admission.NewBytes(100)}
			if _, err := io.Copy(io.Discard, c); err != nil || len(c.requests) != want {
				t.Errorf("got %d, %v, want %d", len(c.requests), err, want)
			}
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
		if err := readBody(c, r, time.Second, admission.NewBytes(maxArriving)); !os.IsTimeout(err) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

// G8: trailers that were not announced pass the limit of fields, so a call does not keep them.
func TestReadBody_DropsTrailers(t *testing.T) {
	conn, _ := net.Pipe()
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\na: b\r\n\r\n")))
	if err == nil {
		err = readBody(continuing{httptest.NewRecorder(), conn}, r, limit, admission.NewBytes(maxArriving))
	}
	if err != nil || r.Trailer != nil {
		t.Errorf("got %v, %v", r, err)
	}
}

// G8: the size of a header bounds what one of those requests takes.
func TestServer_HeaderTooLong(t *testing.T) {
	s := serve(t, &node{list: func() *pb.ListResponse { return &pb.ListResponse{} }})
	for size, want := range map[int]string{7 << 10: "200", 13 << 10: "431"} {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(limit))
		fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/proto\r\nA: %s\r\n\r\n",
			raftleasev1connect.LeaseServiceListProcedure, strings.Repeat("x", size))
		if got, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(got, want) {
			t.Errorf("%d bytes: got %q, %v, want %s", size, got, err, want)
		}
	}
}
