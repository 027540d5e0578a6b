package transport

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/network/dnscache"
)

func unknownAddress(string) (string, bool) { return "", false }

// A member's connections use the last known address of a name, and the handshake tells whether the member is still there.
func TestDialer_UsesLastKnownAddressesOnlyForMembers(t *testing.T) {
	checkNoLeaks(t)
	a, b := listen(t, Config{}), listen(t, Config{})
	joinCluster(t, b, "b", unknownAddress)
	ip, port, _ := net.SplitHostPort(b.Addr().String())
	addr := "b.invalid:" + port
	var silent atomic.Bool
	a.dialer.names.Resolve = func(ctx context.Context, _ string) ([]string, error) {
		if silent.Swap(true) { // only Close ends this lookup
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return []string{ip}, nil
	}
	a.dialer.network = &scriptedNetwork{scripts: []dialScript{{refused: true}}} // stands for a lookup that fails
	dial := func(to string) error {
		conn, err := a.dialer.dialMember(t.Context(), memberDial{
			protocol: raftMagic, hello: hello{"c1", "a", to}, addr: addr, address: unknownAddress, stepTimeout: testTimeout,
		})
		if err == nil {
			conn.Close()
		}
		return err
	}
	if err := errors.Join(dial("b"), dial("b")); err != nil {
		t.Errorf("before and after DNS has failed: %v", err)
	}
	if refused, ok := errors.AsType[*HandshakeError](dial("c")); !ok || refused.Refusal != RefusedNode {
		t.Errorf("another node at the last known address: got %v, want RefusedNode", refused)
	}
	if conn, err := a.Dial(t.Context(), addr); err == nil {
		conn.Close()
		t.Error("Dial has used a last known address, but its callers check no server ID")
	}
}

// A name lists a distant member first, and then an outdated address at which a nearby process accepts connections. That
// process must not win the race.
func TestDialer_PassesOverAnAddressWithAnotherProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const distant, outdated = "10.0.0.1", "10.0.0.2"
		d := dialer{network: TCP(), names: dnscache.New(func(ctx context.Context, addr string) (net.Conn, error) {
			refusal := RefusedCluster
			if addr == distant+":7400" {
				refusal = accepted
				if !wait.Sleep(ctx, 950*time.Millisecond) {
					return nil, ctx.Err()
				}
			}
			near, far := net.Pipe()
			go func() {
				defer far.Close()
				if _, err := far.Read(make([]byte, 1024)); err == nil {
					_, _ = far.Write(appendReply(nil, refusal, ""))
				}
			}()
			return connTo{near, stringAddr(addr)}, nil
		})}
		defer d.close()
		d.names.Resolve = func(context.Context, string) ([]string, error) { return []string{distant, outdated}, nil }
		conn, err := d.dialMember(t.Context(), memberDial{
			protocol: raftMagic, hello: hello{"c1", "a", "b"}, addr: "b:7400", address: unknownAddress, stepTimeout: linkDialTimeout,
		})
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
	})
}

// connTo is a connection with the given remote address.
type connTo struct {
	net.Conn
	remote net.Addr
}

func (c connTo) RemoteAddr() net.Addr { return c.remote }

// failingNetwork is a network on which every dial fails with err.
type failingNetwork struct {
	Network
	err error
}

func (n failingNetwork) Dial(context.Context, string) (net.Conn, error) { return nil, n.err }

func TestMux_WarnsOnceOfAFailingNameServer(t *testing.T) {
	for err, want := range map[error]int{
		&net.OpError{Err: &net.DNSError{IsTimeout: true}}:   1,
		&net.OpError{Err: &net.DNSError{IsTemporary: true}}: 1,
		&net.OpError{Err: &net.DNSError{IsNotFound: true}}:  0,
		net.ErrClosed: 0,
	} {
		var log strings.Builder
		m := listen(t, Config{Network: failingNetwork{TCP(), err}, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
		for _, addr := range []string{"b:7400", "c:7400"} {
			_, _ = m.Dial(t.Context(), addr)
		}
		if got := strings.Count(log.String(), "DNS lookup has failed"); got != want {
			t.Errorf("%#v: %d warnings, want %d", errors.Unwrap(err), got, want)
		}
	}
}
