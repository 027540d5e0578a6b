package overload

import (
	"fmt"
	"io"
	"net"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func init() {
	attacks = slices.Insert(attacks, 0, attack{"half-open connections", openHalfOpenConns, 20, 2000})
}

// openHalfOpenConns queues size waiters and then drops all packets to them, as if their hosts had disappeared. With
// -overload.full, the test waits until the member has ended their calls.
func openHalfOpenConns(t testing.TB, c *cluster, to *node, size int) {
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	var conns []*net.TCPConn
	for i := range size {
		conn := dial(t, to).(*net.TCPConn)
		t.Cleanup(func() { conn.Close() })
		must(t, conn.SetKeepAlive(false))
		must(t, conn.SetLinger(0))
		_, _ = io.WriteString(conn, httpRequest("LeaseService/Acquire", fmt.Sprintf(`{"name":"held/0","owner":"%s %d","ttl":"60s","wait":true}`, to.id, i)))
		conns = append(conns, conn)
	}
	c.eventually("the waiters are queued", func() bool { return c.limitUsage(to, "other calls") >= size })
	for _, conn := range conns {
		raw, err := conn.SyscallConn()
		must(t, err)
		must(t, raw.Control(func(fd uintptr) {
			must(t, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll))
		}))
	}
	c.sustainLoad(t)
	if *fullSize {
		t.Cleanup(func() {
			c.eventually("the waiters' calls end", func() bool { return c.limitUsage(to, "other calls") == 0 })
		})
	}
}
