//go:build unix

package cluster

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/timing"
)

// Thousands of connections send garbage to the leader. It must remain the leader, and free the connections' resources
// afterwards.
func (b *binaryCluster) testGarbageOnPort(t *testing.T) {
	before, err := b.client.Status(testContext(t), "")
	if err != nil {
		t.Fatal(err)
	}
	lead := b.Nodes[before.Leader]
	fds, memory := openFileCount(lead), anonymousBytes(lead)
	ctx, stop := context.WithCancel(context.Background())
	var slowSenders sync.WaitGroup
	for _, payload := range garbagePayloads[1:] {
		slowSenders.Go(func() { sendSlowly(ctx, b.Addrs[before.Leader], payload) })
	}
	closeConns := openGarbageConns(t, b.Addrs[before.Leader], 3000)
	for i := range 50 {
		if _, err := b.client.Acquire(testContext(t), fmt.Sprint("meanwhile ", i), "the test", time.Hour); err != nil {
			t.Errorf("acquire: %v", err)
		}
	}
	peakFDs, peakMemory := openFileCount(lead), anonymousBytes(lead)
	closeConns()
	stop()
	slowSenders.Wait()
	eventually(t, "the leader closes them", func() bool { return openFileCount(lead) < fds+50 })
	after, err := b.client.Status(testContext(t), "")
	if err != nil {
		t.Fatal(err)
	}
	if after.Term != before.Term || after.Leader != before.Leader {
		timing.Errorf(t, "the leader of term %d was %q; now it is %q in term %d", before.Term, before.Leader, after.Leader, after.Term)
	}
	if peakMemory > memory+256<<20 {
		t.Errorf("memory went from %d to %d MiB", memory>>20, peakMemory>>20)
	}
	t.Logf("file descriptors %d, %d, %d; memory %d, %d, %d MiB", fds, peakFDs, openFileCount(lead), memory>>20, peakMemory>>20, anonymousBytes(lead)>>20)
}

// openFileCount returns the number of the process's open file descriptors.
func openFileCount(p *process.Process) int {
	open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.PID()))
	return len(open)
}

// anonymousBytes returns the resident memory of the process without mapped files, which the kernel can reclaim.
func anonymousBytes(p *process.Process) int64 {
	var size, resident, mapped int64
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.PID()))
	_, _ = fmt.Sscan(string(b), &size, &resident, &mapped)
	return (resident - mapped) * int64(os.Getpagesize())
}

// garbagePayloads are the first bytes of invalid connections.
var garbagePayloads = []string{
	"", // sends nothing
	"\x00", "\xff\xff\xff\xff", strings.Repeat("\x00", 5000), strings.Repeat("A", 100_000),
	"GET / HTTP/1.1\r\nHost: x\r\n", "GET / HTTP/1.1\r\n\r\n", "GET /" + strings.Repeat("x", 100_000),
	"POST /raftlease.v1.PeerService/Submit HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n{",
	"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\x04\x00\x00\x00\x00\x00" + strings.Repeat("\xff", 1000),
	"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", // half of a TLS hello
	"SSH-2.0-OpenSSH_9.2\r\n", "\x00\x00\x00\x08\x04\xd2\x16\x2f",
	"RL", "\x01\x00\x00", "\x02" + strings.Repeat("\xff", 300),
}

// openGarbageConns opens n connections that send garbage. They stay open until the peer closes them or end is
// called.
func openGarbageConns(t testing.TB, addr string, n int) (end func()) {
	t.Helper()
	var mu sync.Mutex
	var conns []net.Conn
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for j := i; j < n; j += 8 {
				c, err := net.DialTimeout("tcp", addr, waitLimit)
				if err != nil {
					t.Errorf("connect %d of %d: %v", j, n, err)
					return
				}
				_, _ = c.Write([]byte(garbagePayloads[j%len(garbagePayloads)])) // the peer may have closed the connection
				mu.Lock()
				conns = append(conns, c)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return func() {
		for _, c := range conns {
			c.Close()
		}
	}
}

// sendSlowly sends a payload one byte at a time, repeatedly, until ctx ends.
func sendSlowly(ctx context.Context, addr, payload string) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	defer c.Close()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-tick.C:
			if _, err := c.Write([]byte{payload[i%len(payload)]}); err != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}
