package hostile

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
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
	c.renew(t)
}

// Many wait for one name.
func crowd(t testing.TB, c *cluster, to *node, size int) {
	cl, err := client.Dial(to.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, leave := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for i := range size {
		wg.Go(func() { _, _ = cl.AcquireWait(ctx, "held/0", fmt.Sprint("waiter ", i), time.Minute) })
	}
	waiting := 0
	c.eventually("they wait", func() bool {
		leader, _, _ := c.roles()
		for _, l := range c.status(leader).Limits {
			if l.Of == "waiting acquires" {
				waiting = l.Used
			}
		}
		return waiting >= min(size, 3500)
	})
	c.renew(t)
	t.Logf("memory with %d waiters at %s: %v", waiting, to.id, c.memory())
	leave()
	wg.Wait()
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
