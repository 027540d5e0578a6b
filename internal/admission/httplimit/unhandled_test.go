package httplimit

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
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

// Requests that never reach the handler are bounded over all connections, and others do not count.
func TestLimiter_RequestsThatNetHTTPAnswers(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: thousands of requests")
	}
	n := &node{list: func() *pb.ListResponse { return &pb.ListResponse{} }}
	s := serve(t, n, limit)
	attack := func() net.Conn {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(limit))
		_, _ = conn.Write(forbidden(maxUnhandled * 3 / 5))
		awaitFrames(t, conn, h2Headers, maxUnhandled*3/5)
		return conn
	}
	honest := s.client(t, dialTCP)
	calls := func() {
		for range maxUnhandled + 1 {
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
			c := &requestCountingConn{Conn: reading{r: r}, budget: admission.NewBytes(100)}
			if _, err := io.Copy(io.Discard, c); err != nil || len(c.requests) != want {
				t.Errorf("got %d, %v, want %d", len(c.requests), err, want)
			}
		}
	}
}
