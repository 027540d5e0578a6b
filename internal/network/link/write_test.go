package link

import (
	"bytes"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/internal/base/async"
)

// writeCountingConn counts its writes. Like a socket, it has a buffer, so that a write does not block.
type writeCountingConn struct {
	net.Conn
	writes atomic.Int64
	buffer chan []byte
}

func (c *writeCountingConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	c.buffer <- bytes.Clone(b)
	return len(b), nil
}

// echoLink returns the calling side of a link whose other side echoes each request. stop closes it.
func echoLink(t *testing.T) (c *Conn, conn *writeCountingConn, stop func()) {
	caller, member := net.Pipe()
	conn = &writeCountingConn{Conn: caller, buffer: make(chan []byte, 1<<16)}
	cfg := Config{MaxCalls: 1000, MaxRequest: 100}
	c = Calling(conn, cfg)
	server := Serving(t.Context(), member, cfg, func(_ *async.Task, request []byte, respond func([]byte)) { respond(request) })
	var running sync.WaitGroup
	running.Go(func() { _ = server.Run(func() {}) })
	running.Go(func() {
		defer close(conn.buffer)
		_ = c.Run(func() {})
	})
	running.Go(func() {
		for b := range conn.buffer {
			_, _ = caller.Write(b) // after an error the reader ends the link
		}
	})
	return c, conn, func() {
		c.Close()
		running.Wait()
	}
}

// runEchoCalls runs concurrent workers that each make the given number of calls, and returns how many calls succeeded.
// A worker stops at its first error.
func runEchoCalls(t *testing.T, c *Conn, workers, calls int, after func(succeeded int64)) int64 {
	var succeeded atomic.Int64
	var all sync.WaitGroup
	for worker := range workers {
		all.Go(func() {
			for i := range calls {
				request := fmt.Append(nil, worker, i)
				response, err := c.Call(t.Context(), request)
				if err != nil {
					return
				}
				if !bytes.Equal(response, request) {
					t.Errorf("response %q to %q", response, request)
				}
				after(succeeded.Add(1))
			}
		})
	}
	all.Wait()
	return succeeded.Load()
}

func TestConn_BusyCallersShareWrites(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		c, conn, stop := echoLink(t)
		defer stop()
		const workers, calls = 64, 100
		succeeded := runEchoCalls(t, c, workers, calls, func(int64) {})
		if writes := conn.writes.Load(); succeeded != workers*calls || writes > succeeded/8 {
			t.Errorf("%d of %d calls succeeded with %d writes, want all with one write for 8", succeeded, workers*calls, writes)
		}
	})
}

// The writer releases its lock while it yields, so Close can run then. If a call hangs as a result, synctest reports a
// deadlock.
func TestConn_CloseEndsBusyCallers(t *testing.T) {
	for closeAt := range int64(50) {
		synctest.Test(t, func(t *testing.T) {
			c, _, stop := echoLink(t)
			defer stop()
			succeeded := runEchoCalls(t, c, 16, 1000, func(n int64) {
				if n == 100+closeAt {
					c.Close()
				}
			})
			if succeeded < 100+closeAt || succeeded == 16*1000 {
				t.Errorf("%d calls succeeded, want about %d", succeeded, 100+closeAt)
			}
		})
	}
}
