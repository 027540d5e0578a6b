package transport

import (
	"net"
	"testing"
)

// visitor is a connection from a host that notes whether it was closed.
type visitor struct {
	net.Conn
	host   byte
	closed bool
}

func (v *visitor) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, v.host)} }

func (v *visitor) Close() error {
	v.closed = true
	return nil
}

// A flood can take all places for handshakes within one round trip of a distant member.
func TestMux_FloodDisplacesItsOwnHandshakes(t *testing.T) {
	m := listen(t, Config{MaxUnknown: 3})
	visitors := []*visitor{{host: 1}, {host: 9}, {host: 9}, {host: 9}, {host: 2}}
	for _, v := range visitors {
		m.trackHandshake(v)
	}
	for i, want := range []bool{false, true, true, false, false} {
		if got := visitors[i].closed; got != want {
			t.Errorf("connection %d: closed is %v, want %v", i, got, want)
		}
	}
}
