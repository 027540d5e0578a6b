package transport

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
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
