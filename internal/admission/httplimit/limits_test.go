package httplimit

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// Who asks and does not read the answers keeps neither memory nor the places of others. By HTTP/2
// a caller says how much it will read; this one says nothing.
func TestLimiter_CallersWhoDoNotRead(t *testing.T) {
	for _, c := range []struct {
		name               string
		calls, ends, stays int
		within             time.Duration
	}{
		{"too much for all", 50, 50 - maxUnread>>20, maxUnread >> 20, 2 * limit},
		{"for too long", 5, 5, 0, 100 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			page := &pb.ListResponse{Leases: []*pb.Lease{{Name: "n", Data: make([]byte, 1<<20)}}}
			n := &node{list: func() *pb.ListResponse { return page }}
			s := serve(t, n, c.within)
			conn, err := net.Dial("tcp", s.addr)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(limit))
			if _, err := conn.Write(lists(c.calls)); err != nil {
				t.Fatal(err)
			}
			awaitFrames(t, conn, 3, c.ends) // RST_STREAM
			for began := time.Now(); s.Use()[3].Used > c.stays; <-time.After(time.Millisecond) {
				if time.Since(began) > limit {
					t.Fatalf("%d calls go on", s.Use()[3].Used)
				}
			}
		})
	}
}

// lists are calls of List by HTTP/2 whose answers may have no byte.
func lists(calls int) []byte {
	return deafCalls(raftleasev1connect.LeaseServiceListProcedure, calls, true)
}

// deafCalls is lists for any path. Unless they are complete, their bodies never end.
func deafCalls(path string, calls int, complete bool) []byte {
	frame := func(kind, flags byte, stream int, payload string) []byte {
		b := binary.BigEndian.AppendUint32([]byte{0, 0, byte(len(payload)), kind, flags}, uint32(stream))
		return append(b, payload...)
	}
	headers := "\x83\x86\x04" + string(rune(len(path))) + path + "\x01\x01x" + "\x0f\x10\x11application/proto" // POST, http, :path, :authority, content-type
	say := append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), frame(4, 0, 0, "\x00\x04\x00\x00\x00\x00")...)   // SETTINGS: a window of 0
	for i := range calls {
		if say = append(say, frame(1, 4, 2*i+1, headers)...); complete {
			say = append(say, frame(0, 1, 2*i+1, "")...)
		}
	}
	return say
}

// sendTo starts a server and sends it b. It returns the connection.
func sendTo(t *testing.T, b []byte) net.Conn {
	t.Helper()
	n := &node{}
	s := serve(t, n, 2*limit)
	conn, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(limit))
	go func() { _, _ = conn.Write(b) }() // it may be cut off
	return conn
}

// awaitFrames reads until so many HTTP/2 frames of this kind have come.
func awaitFrames(t *testing.T, conn net.Conn, kind byte, want int) {
	t.Helper()
	for head, got := make([]byte, 9), 0; got < want; {
		if _, err := io.ReadFull(conn, head); err != nil {
			t.Fatalf("after %d frames of kind %d: %v", got, kind, err)
		}
		if _, err := io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(head)>>8)); err != nil {
			t.Fatal(err)
		}
		if head[3] == kind {
			got++
		}
	}
}

// Renewals whose bodies never come are given up before they have all the places of holders.
func TestLimiter_StalledRenewalsLeaveRoom(t *testing.T) {
	conn := sendTo(t, deafCalls(raftleasev1connect.LeaseServiceRenewProcedure, maxStalled+1, false))
	awaitFrames(t, conn, 1, 1) // HEADERS
	if left := kinds[Urgent].max - maxStalled - maxStuckCalls; left < 512 {
		t.Errorf("with unread answers they leave %d places to a holder's new connection, want 512", left)
	}
}

// A connection that ends in the middle of a call leaves nothing behind. Else memory would grow with
// the rate of connections, which no limit bounds.
func TestLimiter_ForgetsAConnectionThatHasEnded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: waits for the garbage collector")
	}
	for _, reset := range []bool{false, true} {
		arrived := make(chan weak.Pointer[requestCountingConn], 1)
		n := &node{acquire: func(ctx context.Context, _ *pb.AcquireRequest) (*pb.AcquireResponse, error) {
			arrived <- weak.Make(ctx.Value(connKey{}).(*requestCountingConn))
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		s := serve(t, n, time.Hour)
		dialed := make(chan net.Conn, 1)
		c, ctx := s.client(t, func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dialTCP(ctx, addr)
			dialed <- conn
			return conn, err
		}), within(t)
		call, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = c.Acquire(call, &pb.AcquireRequest{}) }()
		connection := <-arrived
		until := func(what string, ok func() bool) {
			for !ok() {
				select {
				case <-time.After(10 * time.Millisecond):
				case <-ctx.Done():
					t.Fatalf("reset %v: %s", reset, what)
				}
			}
		}
		if reset {
			cancel()
			until("the call goes on", func() bool { return !slices.ContainsFunc(s.Use(), func(u Use) bool { return u.Used > 0 }) })
			_, _ = c.Get(ctx, &pb.GetRequest{}) // behind its answer
		}
		(<-dialed).Close()
		until("the server still has the connection in memory", func() bool {
			runtime.GC()
			return connection.Value() == nil
		})
	}
}

// A connection outlives the time that there was for reading its first answer.
func TestLimiter_AnswersOnOneConnection(t *testing.T) {
	const timeout = 100 * time.Millisecond
	n := &node{list: func() *pb.ListResponse {
		<-time.After(2 * timeout)
		return &pb.ListResponse{}
	}}
	s := serve(t, n, timeout)
	one := &http.Transport{MaxConnsPerHost: 1}
	defer one.CloseIdleConnections()
	for i := range 3 {
		res, err := (&http.Client{Transport: one}).Post("http://"+s.addr+raftleasev1connect.LeaseServiceListProcedure, "application/json", strings.NewReader("{}"))
		if err != nil {
			t.Fatalf("call %d: %v", i, err)
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != http.StatusOK {
			t.Errorf("call %d: %s %s, %v", i, res.Status, body, err)
		}
	}
	if n := s.conns.Load(); n != 1 {
		t.Errorf("%d connections, want one", n)
	}
}

// Small answers that are not read cannot pile up.
func TestLimiter_SmallAnswersThatAreNotRead(t *testing.T) {
	defer func(was int) { maxSmallResponses = was }(maxSmallResponses)
	maxSmallResponses = sampleEvery
	if _, err := io.Copy(io.Discard, sendTo(t, deafCalls("/none", 30*sampleEvery, true))); os.IsTimeout(err) {
		t.Error("the connection stays open")
	}
}
