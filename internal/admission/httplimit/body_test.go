package rpc

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// G8: a caller that stalls in the middle of its request is given up; one whose call
// takes long, as a wait in line does, is not.
func TestServer_RequestTimeout(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const timeout = 200 * time.Millisecond
	n := &node{acquire: func(ctx context.Context, r *pb.AcquireRequest) (*pb.AcquireResponse, error) {
		select {
		case <-time.After(3 * timeout):
			return &pb.AcquireResponse{Token: 7}, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}}
	s := serveWith(t, ServerConfig{Lease: n, Cluster: n, Peer: n, RequestTimeout: timeout})
	t.Cleanup(func() {
		if err := s.Close(within(t)); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	t.Run("a body that never ends", func(t *testing.T) {
		c, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, "POST "+acquirePath+" HTTP/1.1\r\nHost: a\r\n"+
			"Content-Type: application/json\r\nContent-Length: 1000\r\n\r\n{"); err != nil {
			t.Fatal(err)
		}
		if deadline, ok := within(t).Deadline(); ok {
			_ = c.SetReadDeadline(deadline) // a live connection takes it
		}
		if _, err := io.Copy(io.Discard, c); err != nil {
			t.Errorf("got %v, want an answer and the end of the connection", err)
		}
	})
	t.Run("a call that takes long over HTTP/1.1", func(t *testing.T) {
		if res, body := post(t, "http://"+s.addr+acquirePath, "application/json", []byte(`{"name":"n"}`)); res.StatusCode != 200 {
			t.Errorf("got %s %s, want 200", res.Status, body)
		}
	})
	t.Run("a call that takes long over HTTP/2", func(t *testing.T) {
		r, err := clients(t, dialTCP).Lease(s.addr).Acquire(within(t), &pb.AcquireRequest{Name: "n", Ttl: durationpb.New(time.Second)})
		if err != nil || r.Token != 7 {
			t.Errorf("got %v, %v, want token 7", r, err)
		}
	})
}
