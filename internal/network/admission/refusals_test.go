package admission

import (
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Refusals
		host := func(i, port int) net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, byte(i>>8), byte(i)), Port: port} }
		if !r.ShouldLog(host(1, 1)) || r.ShouldLog(host(1, 2)) || !r.ShouldLog(host(2, 1)) {
			t.Error("want one line for each host")
		}
		time.Sleep(time.Minute)
		if !r.ShouldLog(host(1, 3)) {
			t.Error("want another line after a minute")
		}
		logged := 0
		for i := range 3 * maxTrackedHosts {
			if r.ShouldLog(host(i, 1)) {
				logged++
			}
		}
		if logged > maxTrackedHosts || len(r.lastLogTimeByHost) > maxTrackedHosts+1 {
			t.Errorf("%d lines for %d hosts, and %d are remembered", logged, 3*maxTrackedHosts, len(r.lastLogTimeByHost))
		}
		time.Sleep(time.Minute)
		if !r.ShouldLog(host(5, 1)) || len(r.lastLogTimeByHost) != 1 {
			t.Errorf("%s", fmt.Sprint(len(r.lastLogTimeByHost), " are remembered a minute later, want 1"))
		}
	})
}
