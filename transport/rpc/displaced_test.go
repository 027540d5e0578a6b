package rpc

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/raftlease/raftlease/internal/admission"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
	"github.com/raftlease/raftlease/transport/secure"
)

// limited is a listener whose connections are counted, as those of a port are.
type limited struct {
	net.Listener
	all *admission.Conns
}

type limitedConn struct{ *admission.Paced }

func (limitedConn) Peer() secure.Peer { return secure.Peer{Role: secure.Client} }

func (l limited) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	counted, _ := l.all.Add(conn, "")
	return limitedConn{(*admission.Line)(nil).Pace(counted, nil)}, nil
}

// serveOne serves one connection at a time. Acquires wait for ever, and displace opens another connection once one does.
func serveOne(t *testing.T) (addr string, displace func()) {
	noLeak(t)
	waits := make(chan struct{}, 1)
	n := &node{list: func() *pb.ListResponse { return &pb.ListResponse{} }, acquire: func(ctx context.Context, _ *pb.AcquireRequest) (*pb.AcquireResponse, error) {
		waits <- struct{}{}
		<-ctx.Done()
		return nil, ctx.Err()
	}}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(ServerConfig{Lease: n, Cluster: n, Peer: n})
	go s.Serve(limited{ln, admission.NewConns(1)})
	t.Cleanup(func() { s.Close(context.Background()) })
	return ln.Addr().String(), func() {
		await(t, "the acquire", waits)
		if conn, err := net.Dial("tcp", ln.Addr().String()); err == nil {
			conn.Close()
		}
	}
}

// G6, G8: a call whose connection makes room for another is told the limit, and that it may have been carried out.
func TestServer_TellsWhomTheLimitDisplaces(t *testing.T) {
	for name, protocol := range map[string]func(*http.Protocols, bool){"HTTP1": (*http.Protocols).SetHTTP1, "HTTP2": (*http.Protocols).SetUnencryptedHTTP2} {
		t.Run(name, func(t *testing.T) {
			addr, displace := serveOne(t)
			one := &http.Transport{Protocols: new(http.Protocols), MaxConnsPerHost: 1}
			protocol(one.Protocols, true)
			defer one.CloseIdleConnections()
			c := raftleasev1connect.NewLeaseServiceClient(&http.Client{Transport: one}, "http://"+addr)
			if _, err := c.List(within(t), &pb.ListRequest{}); err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() { _, err := c.Acquire(within(t), &pb.AcquireRequest{}); ended <- err }()
			displace()
			err := await(t, "the end of the call", ended)
			if err == nil || !strings.Contains(err.Error(), "too many connections: this member has 1 ") || Detail(err) != nil {
				t.Errorf("got %v with %v, want the limit, and no word that nothing was done", err, Detail(err))
			}
			if name == "HTTP1" && connect.CodeOf(err) != connect.CodeUnknown {
				t.Errorf("got %v, want an unknown outcome", err)
			}
		})
	}
}

// The reason is never written into an answer, nor to a link or a connection without a call.
func TestDisplaceable_SpeaksOnlyBetweenAnswers(t *testing.T) {
	const settings, data = "\x00\x00\x00\x04\x00\x00\x00\x00\x00", "\x00\x00\x02\x00\x00\x00\x00\x00\x01ab"
	for _, c := range []struct {
		written []string
		want    string // the beginning of what follows
	}{
		{nil, "HTTP/1.1 500"},
		{[]string{"HTTP/1.1 100 Continue\r\n\r\n"}, "HTTP/1.1 500"},
		{[]string{"HTTP/1.1 200 OK\r\n"}, ""},
		{[]string{settings, string(goAway("")), data}, ""},
		{[]string{"HTTP/1.1 101 Switching Protocols\r\n\r\n", settings}, ""},
		{[]string{settings + data[:4]}, ""},
		{[]string{settings, data[:h2FrameHead]}, ""},
		{[]string{settings, data[:10]}, ""},
		{[]string{settings + data[:4], data[4:]}, "\x00\x00"},
	} {
		member, caller := net.Pipe()
		go func() {
			defer member.Close()
			conn := &displaceable{Conn: member}
			for _, part := range c.written {
				_, _ = io.WriteString(conn, part)
			}
			conn.displace(7)
		}()
		all, _ := io.ReadAll(caller)
		got := string(all[len(strings.Join(c.written, "")):])
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("after %q: got %q, want %q", c.written, got, c.want)
		}
		if res, err := http.ReadResponse(bufio.NewReader(strings.NewReader(got)), nil); err == nil {
			if body, _ := io.ReadAll(res.Body); !strings.Contains(string(body), `"code":"unknown_outcome"`) {
				t.Errorf("got %s, want an unknown outcome for callers that read JSON", body)
			}
		}
	}
}

// G8: a caller that does not read holds up no newcomer for long.
func TestDisplaceable_DoesNotWaitForItsCaller(t *testing.T) {
	for writes, want := range map[bool]time.Duration{false: displacedTimeout, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			member, _ := net.Pipe()
			defer member.Close()
			c, began := &displaceable{Conn: member}, time.Now()
			if writes {
				go c.Write([]byte("HTTP/1.1"))
				synctest.Wait()
			}
			if c.displace(7); time.Since(began) != want {
				t.Errorf("beside a write: %t; took %v, want %v", writes, time.Since(began), want)
			}
		})
	}
}
