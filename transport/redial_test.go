package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// dialScript says how one dial ends.
type dialScript struct {
	takes         time.Duration
	refused       bool
	ignoresCancel bool // the connection is established just as the dial is canceled
}

// scriptedNetwork follows one script for each dial, and repeats the last. It counts dials and open connections.
type scriptedNetwork struct {
	Network
	scripts     []dialScript
	dials, open atomic.Int32
}

func (n *scriptedNetwork) Dial(ctx context.Context, _ string) (net.Conn, error) {
	s := n.scripts[min(int(n.dials.Add(1)), len(n.scripts))-1]
	if !wait.Sleep(ctx, s.takes) && !s.ignoresCancel {
		return nil, ctx.Err()
	}
	if s.refused {
		return nil, net.ErrClosed
	}
	n.open.Add(1)
	return dialedConn{network: n}, nil
}

type dialedConn struct {
	net.Conn
	network *scriptedNetwork
}

func (c dialedConn) Close() error {
	c.network.open.Add(-1)
	return nil
}

// G9: a dial does not wait for an address that its member has left. It leaves no other connection open, and makes at most
// one attempt per redialInterval.
func TestRedialer_Dial(t *testing.T) {
	const ms, timeout = time.Millisecond, 9900 * time.Millisecond
	fast, silent, refused := dialScript{takes: ms}, dialScript{takes: time.Hour}, dialScript{takes: ms, refused: true}
	slow, late := dialScript{takes: 1400 * ms}, dialScript{takes: time.Hour, ignoresCancel: true}
	for name, c := range map[string]struct {
		scripts   []dialScript
		flapEvery time.Duration // the member alternates between two addresses; 0 for never
		connects  bool
		takes     time.Duration
		dials     int32
	}{
		"healthy":              {scripts: []dialScript{fast}, connects: true, takes: ms, dials: 1},
		"refused":              {scripts: []dialScript{refused}, takes: ms, dials: 1},
		"dead":                 {scripts: []dialScript{silent}, takes: timeout, dials: 20},
		"silent, then refused": {scripts: []dialScript{silent, refused}, takes: timeout, dials: 20},
		"distant":              {scripts: []dialScript{slow}, connects: true, takes: slow.takes, dials: 3},
		"name leads elsewhere": {scripts: []dialScript{silent, silent, fast}, connects: true, takes: 1001 * ms, dials: 3},
		"first also connects":  {scripts: []dialScript{late, fast}, connects: true, takes: 501 * ms, dials: 2},
		"second also connects": {scripts: []dialScript{slow, silent, late}, connects: true, takes: slow.takes, dials: 3},
		"moved":                {scripts: []dialScript{silent}, flapEvery: 1200 * ms, takes: 1500 * ms, dials: 3},
		"flaps and is silent":  {scripts: []dialScript{silent}, flapEvery: 7 * ms, takes: 500 * ms, dials: 1},
		"flaps and responds":   {scripts: []dialScript{{takes: 400 * ms}}, flapEvery: 7 * ms, connects: true, takes: 400 * ms, dials: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				scripted, began := &scriptedNetwork{scripts: c.scripts}, time.Now()
				d := dialer{network: scripted}
				conn, err := d.connectMember(t.Context(), memberDial{addr: "old:7400", stepTimeout: timeout, address: func(string) (string, bool) {
					if c.flapEvery > 0 && time.Since(began)/c.flapEvery%2 == 1 {
						return "new:7400", true
					}
					return "old:7400", true
				}})
				if took := time.Since(began); (err == nil) != c.connects || took != c.takes {
					t.Errorf("got %v after %v, want a connection (%t) after %v", err, took, c.connects, c.takes)
				}
				if err == nil {
					conn.Close()
				}
				time.Sleep(time.Minute)
				if dials, open := scripted.dials.Load(), scripted.open.Load(); dials != c.dials || open != 0 {
					t.Errorf("%d dials left %d connections open, want %d and 0", dials, open, c.dials)
				}
			})
		})
	}
}
