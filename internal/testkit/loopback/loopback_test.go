package loopback

import (
	"net"
	"testing"
)

// No two callers share an address, and it is free.
func TestAddr(t *testing.T) {
	seen := map[string]bool{}
	for range 200 {
		addr := Addr(t)
		if seen[addr] {
			t.Fatalf("%s twice", addr)
		}
		seen[addr] = true
		if lock, err := net.ListenPacket("udp", addr); err == nil {
			lock.Close()
			t.Errorf("%s is not locked against other processes", addr)
		}
		ln, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		ln.Close() // it stays reserved
	}
}
