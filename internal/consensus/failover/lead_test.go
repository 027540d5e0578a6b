package failover

import (
	"testing"
	"time"
)

// G9: a sole leader adds a member and promotes it between two heartbeats. The new voter gets the usual time to respond.
func TestDetector_LeaderWaitsForANewVoter(t *testing.T) {
	for name, c := range map[string]struct {
		silent    bool
		stepDowns int
	}{"that responds": {false, 0}, "that stays silent": {true, 1}} {
		t.Run(name, func(t *testing.T) {
			runDetector(t, true, func(t *testing.T, s *fakeServer) {
				setVoters := func(ids ...string) {
					s.mu.Lock()
					defer s.mu.Unlock()
					s.view.Voters, s.view.Members = ids, ids
				}
				setVoters("b")
				sleepPast(time.Minute)
				setLocked(s, &s.peersSilent, c.silent)
				setVoters("b", "d")
				sleepPast(timeout)
				if getLocked(s, &s.stepDowns) > 0 {
					t.Fatal("the leader steps down before the new voter can respond")
				}
				sleepPast(2 * timeoutsBeforeStepDown * timeout)
				if got := getLocked(s, &s.stepDowns); got != c.stepDowns {
					t.Errorf("stepped down %d times, want %d", got, c.stepDowns)
				}
			})
		})
	}
}
