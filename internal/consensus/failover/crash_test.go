package failover

import (
	"testing"
	"time"
)

// refuseFor ends the leader's connection, and refuses new ones for the given time. It reports whether the detector has
// campaigned by the end of that time.
func (s *fakeServer) refuseFor(length time.Duration) (campaigned bool) {
	setLocked(s, &s.peersGrantPreVotes, true)
	setLocked(s, &s.peersRefuse, true)
	defer setLocked(s, &s.peersRefuse, false)
	s.disconnected <- "a"
	sleepPast(length)
	return len(getLocked(s, &s.campaignTimes)) > 0
}

// Rule 24: a proxy that reloads refuses connections for a moment, which is not a crash.
func TestDetector_ToleratesAShortRefusal(t *testing.T) {
	for length, want := range map[time.Duration]bool{30 * time.Millisecond: false, 32 * time.Millisecond: true} {
		runDetector(t, false, func(t *testing.T, s *fakeServer) {
			if got := s.refuseFor(length); got != want {
				t.Errorf("after a refusal of %v, campaigned: %t, want %t", length, got, want)
			}
		})
	}
}

// Rule 25: after a false alarm, only the timeout detects a crash for a minute.
func TestDetector_IgnoresRefusalsAfterAFalseAlarm(t *testing.T) {
	for pause, want := range map[time.Duration]bool{59 * time.Second: false, 61 * time.Second: true} {
		runDetector(t, false, func(t *testing.T, s *fakeServer) {
			s.refuseFor(10 * time.Millisecond)
			s.hearLeader(pause)
			if got := s.refuseFor(150 * time.Millisecond); got != want {
				t.Errorf("%v after a false alarm, campaigned: %t, want %t", pause, got, want)
			}
		})
	}
}
