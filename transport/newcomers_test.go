package transport

import (
	"net"
	"testing"
)

// hostConn is a connection from a host that records whether it was closed.
type hostConn struct {
	net.Conn
	host   byte
	closed bool
}

func (v *hostConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, v.host)} }

func (v *hostConn) Close() error {
	v.closed = true
	return nil
}

// A flood can fill all handshake slots within one round trip of a distant member. It must evict only itself.
func TestMux_FloodEvictsItsOwnHandshakes(t *testing.T) {
	m := listen(t, Config{MaxUnknown: 3})
	conns := []*hostConn{{host: 1}, {host: 9}, {host: 9}, {host: 9}, {host: 2}}
	for _, v := range conns {
		m.trackHandshake(v)
	}
	for i, want := range []bool{false, true, true, false, false} {
		if got := conns[i].closed; got != want {
			t.Errorf("connection %d: closed is %v, want %v", i, got, want)
		}
	}
}
