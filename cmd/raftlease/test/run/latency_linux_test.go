package run_test

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// startDelayProxy returns the address of a proxy to addr that delays each direction by delay.
func startDelayProxy(t *testing.T, addr string, delay time.Duration) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	t.Cleanup(func() {
		ln.Close()
		all.Wait()
	})
	relay := func(to, from net.Conn) {
		defer to.Close()
		for buffer := make([]byte, 1<<16); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			time.Sleep(delay)
			_, _ = to.Write(buffer[:n]) // the other direction notices a closed connection
		}
	}
	all.Go(func() {
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			far, err := net.Dial("tcp", addr)
			if err != nil {
				near.Close()
				continue
			}
			all.Go(func() { relay(far, near) })
			all.Go(func() {
				time.Sleep(2 * delay) // the TCP handshake
				relay(near, far)
			})
		}
	})
	return ln.Addr().String()
}

// This test uses real connections. TestRun_NoWaitAllowsForADistantCluster checks the default timeout, in virtual time.
func TestRun_NoWaitOnADistantCluster(t *testing.T) {
	clitest.SkipIfShort(t, "every round trip takes 600 ms")
	t.Parallel()
	addr := startDelayProxy(t, clitest.OpenSingleNode(t), 300*time.Millisecond)
	r := startRun(t, "job", "--addr", addr, "--no-wait", "--timeout", "1h", "--", "echo", "ran")
	r.WantLine("ran")
	r.WantExit(cli.ExitOK)
}
