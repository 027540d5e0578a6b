package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/timing"
)

// G9: the majority needs a voter that returns elsewhere, while its former address is silent. Recent load has extended the
// timeout of a dial beyond what a lease outlasts.
func TestPods_VoterReturnsElsewhere(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, kind := range []addressKind{newAddress, newIP} {
		for _, absence := range []time.Duration{time.Second, 4 * time.Second} {
			t.Run(fmt.Sprint(kind, "/", absence), func(t *testing.T) {
				onPods(t, kind, func(s *podSite) {
					s.burst(time.Second)
					leader, others := s.roles()
					s.holdOn(leader)
					s.kill(others[0])
					time.Sleep(5 * time.Second)
					s.kill(others[1])
					s.callOn(leader)
					time.Sleep(absence)
					s.start(others[1])
					took := s.grant(leader)
					time.Sleep(10 * time.Second)
					if lost := s.leasesLost.Load(); took > lanBound || lost > 0 {
						s.t.Errorf("a grant took %v, and %d leases were lost", took, lost)
					}
				})
			})
		}
	}
}

// G9, rule 30: a follower's log writes fail in eight starts. Its disk is repaired, and the other follower stops.
func TestPods_AfterACrashLoop(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const starts = 8
	for _, absence := range []time.Duration{time.Second, 2 * time.Second} {
		onPods(t, newIP, func(s *podSite) {
			s.refuse = true
			leader, others := s.roles()
			p := others[0]
			s.callOn(leader)
			p.disk.setFault(logWritesOnly(func() (time.Duration, error) { return 0, errIO }))
			for i := range starts {
				<-p.node.Done()
				s.kill(p)
				if i == starts-1 {
					p.disk.setFault(nil)
				}
				time.Sleep(absence)
				s.start(p)
			}
			s.kill(others[1])
			if took := s.grant(leader); took > lanBound {
				s.t.Errorf("with restarts after %v, a grant took %v", absence, took)
			}
		})
	}
}

// Each dial of a host name costs a DNS lookup, so the other members must not dial a silent one too often.
func TestPods_DeadMemberCostsFewLookups(t *testing.T) {
	onPods(t, newIP, func(s *podSite) {
		leader, others := s.roles()
		s.callOn(leader)
		s.kill(others[0])
		time.Sleep(20 * time.Second)
		s.dials.Store(0)
		time.Sleep(time.Minute)
		const limit = 500
		dials := s.dials.Load()
		s.t.Logf("%d dials in a minute", dials)
		if dials > limit {
			s.t.Errorf("want at most %d", limit)
		}
	})
}

// Rule 27: a rise of the delay to 550 ms rarely causes an election, at whatever point of the connections' refresh it comes.
func TestAvailability_RisingLatencyRarelyCausesAnElection(t *testing.T) {
	if testing.Short() || !timing.Strict() {
		t.Skip("only counts elections: set RAFTLEASE_TEST_TIMING=strict")
	}
	const runs = 16
	elections := 0
	for run := range time.Duration(runs) {
		onPods(t, newIP, func(s *podSite) {
			s.load.Store(int64(200 * time.Microsecond)) // without jitter, messages arrive at the same instant
			leader, others := s.roles()
			s.holdOn(others[0])
			time.Sleep(70*time.Second + 35*time.Second*run/runs)
			term := leader.node.Status().Term
			s.distance.Store(int64(550 * time.Millisecond))
			time.Sleep(20 * time.Second)
			if leader.node.Status().Term > term {
				elections++
			}
		})
	}
	t.Logf("%d of %d runs had an election", elections, runs)
	if elections > runs/3 {
		t.Errorf("want at most %d", runs/3)
	}
}
