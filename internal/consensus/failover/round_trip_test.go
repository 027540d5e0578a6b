package failover

import (
	"testing"
	"time"
)

// timeUntilSilent delivers a last message of the leader, and returns how long the detector then waits for the next one.
func (s *fakeServer) timeUntilSilent() time.Duration {
	const step = 50 * time.Millisecond
	began := time.Now()
	s.RecordLeaderMessage("a", 5)
	for !s.Silent() {
		sleepPast(step - time.Millisecond)
	}
	return time.Since(began)
}

// Rule 27: the wait for a leader grows when its path slows down, and shrinks as soon as the path has recovered.
func TestDetector_FollowsTheRoundTripTime(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		s.hearLeader(timeout)
		for _, c := range []struct{ roundTrip, noticedWithin, want time.Duration }{
			{690 * time.Millisecond, connectInterval + timeout, 1700 * time.Millisecond},
			{1500 * time.Millisecond, 3 * timeout, maxSilence},
			{0, 3 * timeout, timeout},
		} {
			setLocked(s, &s.pingTime, c.roundTrip)
			setLocked(s, &s.roundTrip, c.roundTrip)
			s.hearLeader(c.noticedWithin)
			if got := s.timeUntilSilent(); got < c.want || got > c.want+50*time.Millisecond {
				t.Errorf("with a round trip of %v, the leader counts as silent after %v, want %v", c.roundTrip, got, c.want)
			}
		}
	})
}

// A long round trip says nothing about a peer that has stopped responding since.
func TestDetector_ForgetsALongRoundTrip(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		s.hearLeader(timeout)
		setLocked(s, &s.pingTime, timeout)
		s.hearLeader(2 * connectInterval)
		setLocked(s, &s.peersSilent, true)
		s.hearLeader(3 * timeout)
		if got := s.timeUntilSilent(); got > timeout+50*time.Millisecond {
			t.Errorf("the leader counts as silent after %v, want %v", got, timeout)
		}
	})
}

// Rule 27: calls stall on a path that has just slowed down, but the leader passes its probe.
func TestDetector_ProbeAllowsForASlowerPath(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		s.hearLeader(timeout)
		setLocked(s, &s.pingTime, 1400*time.Millisecond)
		setLocked(s, &s.sendTime, 1400*time.Millisecond)
		for range 30 {
			s.RecordCallSent()
			s.hearLeader(s.heartbeatInterval)
			if s.UnreachableLeader() != "" {
				t.Fatal("the leader counts as unreachable")
			}
		}
	})
}

// Only a path that is slower than usual costs additional pings.
func TestDetector_PingsRarelyOnASteadyPath(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		s.hearLeader(timeout)
		setLocked(s, &s.pingTime, 500*time.Millisecond)
		s.hearLeader(time.Minute)
		setLocked(s, &s.pingTime, 0)
		s.hearLeader(2 * timeout)
		setLocked(s, &s.pings, 0)
		s.hearLeader(time.Minute)
		if got, want := getLocked(s, &s.pings), int(time.Minute/connectInterval+time.Minute/connectionRefreshInterval); got > want {
			t.Errorf("%d pings in a minute, want at most %d", got, want)
		}
	})
}
