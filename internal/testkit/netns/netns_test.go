package netns_test

import (
	"context"
	"io"
	"net"
	"os/exec"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/netns"
)

func newNetOrSkip(t *testing.T, hosts ...string) *netns.Net {
	n, err := netns.New(hosts...)
	if err != nil {
		t.Skipf("no network namespaces, so the cluster tests use relays instead: %v", err)
	}
	t.Cleanup(n.Close)
	return n
}

// dialWithin dials addr from a host with the timeout d.
func dialWithin(t *testing.T, n *netns.Net, from, addr string, d time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	c, err := n.Dial(ctx, from, addr)
	if err == nil {
		t.Cleanup(func() { c.Close() })
	}
	return c, err
}

func TestNet_CutsOneWay(t *testing.T) {
	n := newNetOrSkip(t, "a", "b", "c")
	addr := n.Addr("b") + ":7400"
	ln, err := n.Listen("b", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	accepted := make(chan net.Conn, 8)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	c, err := dialWithin(t, n, "a", addr, time.Minute)
	if err != nil {
		t.Fatalf("a does not reach b: %v", err)
	}
	far := <-accepted
	defer far.Close()
	if err := n.Cut("a", "b", true); err != nil {
		t.Fatal(err)
	}
	if _, err := dialWithin(t, n, "a", addr, 300*time.Millisecond); err == nil {
		t.Error("a reaches b over a link that is cut")
	}
	if _, err := dialWithin(t, n, "c", addr, time.Minute); err != nil {
		t.Errorf("c does not reach b: %v", err)
	}
	if _, err := dialWithin(t, n, "", addr, time.Minute); err != nil {
		t.Errorf("the test does not reach b: %v", err)
	}
	if _, err := io.WriteString(c, "x"); err != nil {
		t.Errorf("the sender noticed the cut: %v", err)
	}
	if _, err := io.WriteString(far, "y"); err != nil {
		t.Error(err)
	}
	buf := make([]byte, 1)
	if _, err := io.ReadFull(c, buf); err != nil || buf[0] != 'y' {
		t.Errorf("the other direction: %q, %v", buf, err)
	}
	_ = far.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
	if _, err := far.Read(buf); err == nil {
		t.Error("data arrived over a link that is cut")
	}
	if err := n.Cut("a", "b", false); err != nil {
		t.Fatal(err)
	}
	_ = far.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadFull(far, buf); err != nil || buf[0] != 'x' {
		t.Errorf("after the cut ended: %q, %v", buf, err)
	}
}

func TestNet_Start(t *testing.T) {
	n := newNetOrSkip(t, "a")
	cmd := exec.Command("ip", "-brief", "address", "show", "eth0")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start("a", cmd); err != nil {
		t.Fatal(err)
	}
	got, _ := io.ReadAll(out)
	if err := cmd.Wait(); err != nil || len(got) == 0 {
		t.Errorf("the process does not see the host's address: %q, %v", got, err)
	}
}
