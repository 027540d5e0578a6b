package hostile

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/transport"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// post sends a request and waits for what is answered, if anything is.
func post(to *node, procedure string, header map[string]string, body io.Reader) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+to.addr+"/raftlease.v1."+procedure, body)
	if err != nil {
		return
	}
	r.Header.Set("Content-Type", "application/json")
	for k, v := range header {
		r.Header.Set(k, v)
	}
	if res, err := http.DefaultClient.Do(r); err == nil {
		_, _ = io.Copy(io.Discard, res.Body)
		res.Body.Close()
	}
}

// at16 does something 16 times at once.
func at16(f func()) {
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(f)
	}
	wg.Wait()
}

// A small request that unpacks to size MiB.
func bombs(t testing.TB, _ *cluster, to *node, size int) {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = io.WriteString(z, `{"name":"`)
	for blank := bytes.Repeat([]byte{' '}, 1<<20); size > 0; size-- {
		_, _ = z.Write(blank)
	}
	z.Close()
	at16(func() {
		post(to, "LeaseService/Acquire", map[string]string{"Content-Encoding": "gzip"}, bytes.NewReader(b.Bytes()))
	})
}

// Requests of size MiB.
func bodies(t testing.TB, _ *cluster, to *node, size int) {
	large := `{"name":[` + strings.Repeat(`{"a":1},`, size<<17) + `0]}`
	deep := strings.Repeat(`{"lease":`, 9000) + "1" + strings.Repeat("}", 9000)
	at16(func() {
		post(to, "LeaseService/Acquire", nil, strings.NewReader(large))
		post(to, "LeaseService/RenewMany", nil, strings.NewReader(deep))
	})
}

// Connections that begin something and go no further.
func stalls(t testing.TB, c *cluster, to *node, size int) {
	says := []string{
		"GET / HTTP/1.1\r\nHost: x\r\n", // slow headers
		"POST /raftlease.v1.ClusterService/Status HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}", // idle
		"POST /raftlease.v1.ClusterService/Status HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00",
		"\x1d\x01", "",
	}
	for i := range size {
		conn, err := net.DialTimeout("tcp", to.addr, patience)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, says[i%len(says)])
	}
	c.outlast(t)
}

// Connections that send one request and stay. At full size they evict a waiter that came before them.
func idlers(t testing.TB, c *cluster, to *node, size int) {
	const acquire = `{"name": "idlers/%s", "owner": %q, "ttl": "600s", "wait": true}`
	post(to, "LeaseService/Acquire", nil, strings.NewReader(fmt.Sprintf(acquire, to.addr, "first")))
	waiter, body := dial(t, to), fmt.Sprintf(acquire, to.addr, "second")
	defer waiter.Close()
	_, err := fmt.Fprintf(waiter, "POST /raftlease.v1.LeaseService/Acquire HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	must(t, err)
	for range size {
		conn := dial(t, to)
		defer conn.Close()
		_, _ = io.WriteString(conn, "GET /x HTTP/1.1\r\nHost: x\r\n\r\n")
	}
	if *full {
		_ = waiter.SetDeadline(time.Now().Add(patience))
		hangsUp(t, waiter, io.Discard)
	}
	c.outlast(t)
}

// Headers that come one by one and never end. With full force they go on until the member has closed
// every connection.
func slowloris(t testing.TB, c *cluster, to *node, size int) {
	conns := make([]net.Conn, size)
	for i := range conns {
		conns[i] = dial(t, to)
		defer conns[i].Close()
		_ = conns[i].SetDeadline(time.Time{})
		_, _ = io.WriteString(conns[i], "GET / HTTP/1.1\r\n")
	}
	c.eventually("the member hangs up", func() bool {
		<-time.After(100 * time.Millisecond)
		conns = slices.DeleteFunc(conns, func(conn net.Conn) bool {
			_, err := io.WriteString(conn, "a: b\r\n")
			return err != nil
		})
		return len(conns) == 0 || !*full
	})
}

// Many wait for one name.
func crowd(t testing.TB, c *cluster, to *node, size int) {
	cl, err := client.Dial(to.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	c.queue(t, to, size, func(ctx context.Context, owner string) { _, _ = cl.AcquireWait(ctx, "held/0", owner, time.Minute) })
}

// The same without a link, as clients in other languages wait.
func crowdOverHTTP(t testing.TB, c *cluster, to *node, size int) {
	clients := rpc.NewClients(transport.TCP().Dial)
	defer clients.Close()
	leases := clients.Lease(to.addr)
	c.queue(t, to, size, func(ctx context.Context, owner string) {
		_, _ = leases.Acquire(ctx, &pb.AcquireRequest{Name: "held/0", Owner: owner, Ttl: durationpb.New(time.Minute), Wait: true})
	})
}

// queue lets size owners wait, and then leave all at once.
func (c *cluster) queue(t testing.TB, to *node, size int, wait func(ctx context.Context, owner string)) {
	ctx, leave := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for i := range size {
		wg.Go(func() { wait(ctx, fmt.Sprint("waiter ", i)) })
	}
	waiting := 0
	c.eventually("they wait", func() bool {
		leader, _, _ := c.roles()
		waiting = c.used(leader, "waiting acquires")
		return waiting >= min(size, 3500)
	})
	c.outlast(t)
	t.Logf("memory with %d waiters at %s: %v", waiting, to.id, c.memory())
	leave()
	wg.Wait()
	c.eventually("they have left", func() bool { return c.used(to, "other calls") == 0 })
}

// Names with as much data as they may have, which is taken away in the end.
func hoard(t testing.TB, c *cluster, to *node, size int) {
	cl, err := client.Dial(to.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var wg sync.WaitGroup
	refused := make(chan error, size)
	for i := range 16 {
		wg.Go(func() {
			for j := i; j < size; j += 16 {
				g, err := cl.Acquire(ctx, fmt.Sprintf("hoard/%s/%d", to.id, j), "hoarder", time.Minute)
				if err == nil {
					err = cl.Put(ctx, g, make([]byte, 64<<10))
					defer func() { _, _ = cl.Put(ctx, g, nil), cl.Release(ctx, g) }() // else it runs out
				}
				if err != nil {
					refused <- err
					return
				}
			}
		})
	}
	wg.Wait()
	select {
	case err := <-refused:
		t.Log(err)
	default:
	}
}
