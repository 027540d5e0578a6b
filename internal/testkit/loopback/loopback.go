// Package loopback reserves addresses for tests that must know an address before they listen on it, such as those
// of the members of a cluster.
//
// A port that the kernel has assigned and that was closed again may be assigned a second time, to any process,
// before the test uses it. This package reserves a port for one caller until the test process exits. Its ports lie
// below the kernel's ephemeral range, and it keeps the UDP port of the same number open as a lock.
package loopback

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// Ephemeral ports start at 32768 on Linux, and at 49152 elsewhere.
const minPort, maxPort = 10_000, 32_000

const maxAttempts = 1000

var (
	mu        sync.Mutex
	portLocks []net.PacketConn // open until the process exits, because closing one frees its port
)

// Addr returns an unused address that no other call returns, in any process.
func Addr(t testing.TB) string {
	t.Helper()
	addr, err := Free()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// Free returns an unused loopback address, as Addr does. It needs no testing.TB, so examples can call it.
func Free() (string, error) {
	mu.Lock()
	defer mu.Unlock()
	var err error
	for range maxAttempts {
		addr := fmt.Sprintf("127.0.0.1:%d", minPort+rand.IntN(maxPort-minPort))
		lock, e := net.ListenPacket("udp", addr)
		if e != nil {
			err = e
			continue
		}
		portLocks = append(portLocks, lock)
		ln, e := net.Listen("tcp", addr)
		if e != nil {
			err = e
			continue
		}
		return addr, ln.Close()
	}
	return "", fmt.Errorf("no free port in %d attempts: %w", maxAttempts, err)
}
