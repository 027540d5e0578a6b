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

	"github.com/raftlease/raftlease/internal/network/admission"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// forbiddenRequests returns n HTTP/2 requests that net/http rejects itself, with a flow-control window of 0.
func forbiddenRequests(n int) []byte {
	const headers = "\x83\x86\x84\x01\x01x\x00\x02te\x01x"
	stream := []byte(h2Preface + "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x04\x00\x00\x00\x00")
	for i := range uint32(n) {
		stream = append(binary.BigEndian.AppendUint32(append(stream, 0, 0, byte(len(headers)), h2HeadersFrameType, 5), 2*i+1), headers...)
	}
	return stream
}

// Requests that never reach the handler are limited across all connections. Other requests do not count.
func TestLimiter_LimitsUnhandledRequests(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: thousands of requests")
	}
	n := &fakeService{list: func() *pb.ListResponse { return &pb.ListResponse{} }}
	s := serve(t, n, testTimeout)
	attack := func() net.Conn {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(testTimeout))
		_, _ = conn.Write(forbiddenRequests(maxUnhandledRequests * 3 / 5))
		awaitFrames(t, conn, h2HeadersFrameType, maxUnhandledRequests*3/5)
		return conn
	}
	honest := s.client(t, dialTCP)
	calls := func() {
		for range maxUnhandledRequests + 1 {
			if _, err := honest.List(testContext(t), &pb.ListRequest{}); err != nil {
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

type readerConn struct {
	net.Conn
	r io.Reader
}

func (c readerConn) Read(b []byte) (int, error) { return c.r.Read(b) }

func TestRequestCountingConn_CountsRequests(t *testing.T) {
	for stream, want := range map[string]int{string(forbiddenRequests(7)): 7, string(forbiddenRequests(7)[:len(forbiddenRequests(7))-1]): 6, "POST / HTTP/1.1\r\n\r\n" + string(forbiddenRequests(7)): 0} {
		for _, r := range []io.Reader{strings.NewReader(stream), iotest.OneByteReader(strings.NewReader(stream))} {
			c := &requestCountingConn{Conn: readerConn{r: r}, budget: admission.NewBytes(100)}
			if _, err := io.Copy(io.Discard, c); err != nil || len(c.unhandledRequests) != want {
				t.Errorf("got %d, %v, want %d", len(c.unhandledRequests), err, want)
			}
		}
	}
}
