package secure

import (
	"crypto/tls"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Connections that were opened together end within four minutes, but not in the same second: their callers would all
// reconnect at once.
func TestCertificates_CloseUntrustedConnectionsApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 100
		issuer := newAuthority(t)
		var config atomic.Pointer[tls.Config]
		var loads atomic.Int64
		config.Store(issuer.config(serverName))
		node, err := NewCertificates(func() (*tls.Config, error) {
			loads.Add(1)
			return config.Load(), nil
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		caller := newCertificates(t, issuer.config("client."+serverName))
		start, lifetimes := time.Now(), make(chan time.Duration, count)
		var readers sync.WaitGroup
		for range count {
			dialed, accepted := net.Pipe()
			m := handshakeOver(t, caller, node, dialed, accepted)
			if m.callerErr != nil || m.nodeErr != nil {
				t.Fatal(m.callerErr, m.nodeErr)
			}
			readers.Go(func() {
				defer m.caller.Close()
				defer m.node.Close()
				m.caller.SetReadDeadline(start.Add(time.Hour))
				io.Copy(io.Discard, m.caller)
				lifetimes <- time.Since(start)
			})
		}
		config.Store(newAuthority(t).config(serverName))
		loads.Store(0)
		readers.Wait()
		if n := loads.Load(); n > 4*60 {
			t.Errorf("the configuration was loaded %d times, want at most once a second", n)
		}
		close(lifetimes)
		perSecond := map[time.Duration]int{}
		for lifetime := range lifetimes {
			second := lifetime.Truncate(time.Second)
			perSecond[second]++
			if lifetime < 3*time.Minute || lifetime > 4*time.Minute || perSecond[second] > count/3 {
				t.Fatalf("a connection has ended after %v, as number %d of that second", lifetime, perSecond[second])
			}
		}
	})
}
