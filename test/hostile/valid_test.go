package hostile

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/transport"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// A holder renews its lease on size connections of HTTP/1.1, a hundred times in each write.
func pipelines(t testing.TB, c *cluster, to *node, size int) { c.renewOn(t, to, size, 100) }

// The same with one renewal after each answer, so that none overlap.
func loops(t testing.TB, c *cluster, to *node, size int) { c.renewOn(t, to, size, 1) }

// renewOn sends depth renewals on each of n connections, and again when they are answered.
func (c *cluster) renewOn(t testing.TB, to *node, n, depth int) {
	g := c.attackersLease(t)
	renewals := strings.Repeat(call("LeaseService/Renew", fmt.Sprintf(`{"name":%q,"owner":%q,"token":%d,"ttl":"60s"}`, g.Name, g.Owner, g.Token)), depth)
	c.repeat(t, n, func(ctx context.Context, _ int) func() error {
		conn := dial(t, to)
		_ = conn.(*net.TCPConn).SetLinger(0) // else thousands of ports stay taken
		context.AfterFunc(ctx, func() { conn.Close() })
		answers := bufio.NewReader(conn)
		_, _ = io.WriteString(conn, renewals) // an error shows in the answers
		read := 0
		return func() error {
			res, err := http.ReadResponse(answers, nil)
			if err != nil {
				<-ctx.Done()
				return err
			}
			res.Body.Close()
			if read++; read%depth == 0 {
				_, err = io.WriteString(conn, renewals)
			}
			if res.StatusCode != http.StatusOK {
				return errors.New(res.Status)
			}
			return err
		}
	})
}

// So many callers send batches that are as long as they may be.
func batches(t testing.TB, c *cluster, to *node, size int) { c.renewInBatches(t, to, size, 512) }

// The same with short batches, of which many are admitted at a time.
func shortBatches(t testing.TB, c *cluster, to *node, size int) { c.renewInBatches(t, to, size, 32) }

func (c *cluster) renewInBatches(t testing.TB, to *node, callers, length int) {
	g := c.attackersLease(t)
	batch := slices.Repeat([]*pb.RenewRequest{{Name: g.Name, Owner: g.Owner, Token: g.Token, Ttl: durationpb.New(time.Minute)}}, length)
	c.repeatCall(t, to, callers, func(ctx context.Context, s raftleasev1connect.LeaseServiceClient) error {
		_, err := s.RenewMany(ctx, &pb.RenewManyRequest{Renewals: batch})
		return err
	})
}

// So many callers ask for a page that is full of data.
func lists(t testing.TB, c *cluster, to *node, size int) {
	c.list(t, to, size, min(size/4, 16), 60<<10)
}

// The same with a page that is full of names.
func listsOfNames(t testing.TB, c *cluster, to *node, size int) { c.list(t, to, size, size+size/10, 0) }

// list makes so many names with so many bytes of data, and has callers list them.
func (c *cluster) list(t testing.TB, to *node, callers, names, data int) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	prefix := fmt.Sprintf("long/%d/", data)
	for i := range names {
		g, err := c.cl.Acquire(ctx, fmt.Sprint(prefix, i), "zz", time.Minute)
		must(t, err)
		if data > 0 {
			must(t, c.cl.Put(ctx, g, make([]byte, data)))
		}
	}
	c.repeatCall(t, to, callers, func(ctx context.Context, s raftleasev1connect.LeaseServiceClient) error {
		_, err := s.List(ctx, &pb.ListRequest{Prefix: prefix})
		return err
	})
}

// repeatCall is repeat for n callers on eight connections of HTTP/2.
func (c *cluster) repeatCall(t testing.TB, to *node, n int, call func(context.Context, raftleasev1connect.LeaseServiceClient) error) {
	var services [8]raftleasev1connect.LeaseServiceClient
	for i := range services {
		clients := rpc.NewClients(transport.TCP().Dial)
		defer clients.Close()
		services[i] = clients.Lease(to.addr)
	}
	c.repeat(t, n, func(ctx context.Context, i int) func() error {
		return func() error { return call(ctx, services[i%len(services)]) }
	})
}

// repeat makes n callers, which call without a pause until some calls have succeeded; with full force
// for longer than the ttl of the holders.
func (c *cluster) repeat(t testing.TB, n int, caller func(ctx context.Context, i int) func() error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var succeeded atomic.Int64
	for i := range n {
		call := caller(ctx, i)
		wg.Go(func() {
			for ctx.Err() == nil {
				if call() == nil {
					succeeded.Add(1)
				}
			}
		})
	}
	if *full {
		<-time.After(6 * time.Second)
	}
	c.eventually("calls of the flood succeed", func() bool { return succeeded.Load() >= 16 })
	t.Logf("%d calls of the flood succeeded", succeeded.Load())
}
