package sim

import (
	"fmt"
	"testing"
	"time"
)

// A new connection takes three round trips, so a limit for all of them would keep distant members apart for good.
func TestPods_ReconnectOverASlowPath(t *testing.T) {
	for _, delay := range []time.Duration{340 * time.Millisecond, 550 * time.Millisecond, 990 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			onPods(t, newIP, func(s *podSite) {
				_, others := s.roles()
				s.distance.Store(int64(delay))
				for _, p := range s.pods {
					s.network.Reset(p.host)
				}
				if took := s.grant(others[0]); took > holdTime {
					s.t.Errorf("a grant took %v", took)
				}
			})
		})
	}
}

func TestPods_StartOverASlowPath(t *testing.T) {
	onStoppedPods(t, newIP, func(s *podSite) {
		s.distance.Store(int64(490 * time.Millisecond))
		s.startAll()
		if took := s.grant(s.pods[0]); took >= time.Minute {
			s.t.Error("no grant in a minute")
		}
	})
}

// A proxy accepts connections for a machine that is gone, and the handshake then waits for its whole limit. A limit that
// is higher, or grows after each timeout, would delay the machine's return by as much.
func TestPods_VoterReturnsBehindAProxy(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for absence := 7 * time.Second; absence < 15*time.Second; absence += 1700 * time.Millisecond {
		t.Run(fmt.Sprint(absence), func(t *testing.T) {
			onPods(t, newIP, func(s *podSite) {
				s.proxied.Store(true)
				leader, others := s.roles()
				s.kill(others[0])
				s.kill(others[1])
				time.Sleep(absence)
				s.start(others[0])
				if took := s.grant(leader); took > 3*time.Second {
					s.t.Errorf("a grant took %v", took)
				}
			})
		})
	}
}
