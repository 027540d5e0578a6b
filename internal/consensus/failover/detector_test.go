package failover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/internal/consensus/lag"
)

const timeout = time.Second

// fakeServer implements Raft and Peers for the detector of server "b" in a cluster of the voters a, b and c. Its
// elections never succeed. The tests set its fields between calls of synctest.Wait.
type fakeServer struct {
	*Detector

	mu                 sync.Mutex
	view               View
	schedulingDelay    time.Duration // the simulated scheduling delay of this process
	roundTrip          time.Duration // the duration of a pre-vote request
	pingTime           time.Duration
	sendTime           time.Duration
	peersGrantPreVotes bool // the other voters grant pre-votes
	peersSilent        bool // the other voters do not respond to heartbeats and pings
	peersRefuse        bool // the other voters refuse the connections of pings
	dropLargeMessages  bool

	campaignTimes []time.Time
	stepDowns     int
	heartbeats    int
	pings         int
	changed       chan struct{}
	disconnected  chan string
}

func runDetector(t *testing.T, leads bool, f func(t *testing.T, s *fakeServer)) {
	synctest.Test(t, func(t *testing.T) {
		voters := []string{"a", "b", "c"}
		s := &fakeServer{view: View{Term: 5, Leads: leads, Voters: voters, Members: voters, Log: Position{5, 10}, Committed: 10}, changed: make(chan struct{})}
		s.disconnected = make(chan string)
		meter := lag.New(func() { time.Sleep(getLocked(s, &s.schedulingDelay)) })
		s.Detector = New(Config{Self: "b", Timeout: timeout, Raft: s, Peers: s, Lag: meter, Disconnected: s.disconnected, Logger: hclog.NewNullLogger()})
		if !leads {
			s.RecordLeaderMessage("a", 5)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx) })
		defer running.Wait()
		defer cancel()
		f(t, s)
	})
}

func getLocked[T any](s *fakeServer, field *T) T {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *field
}

func setLocked[T any](s *fakeServer, field *T, value T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*field = value
}

func (s *fakeServer) View() View              { return getLocked(s, &s.view) }
func (s *fakeServer) Change() <-chan struct{} { return getLocked(s, &s.changed) }
func (s *fakeServer) ForgetLeader(uint64)     {}

func (s *fakeServer) Campaign(uint64, uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view.Term++
	s.campaignTimes = append(s.campaignTimes, time.Now())
}

func (s *fakeServer) StepDown(uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view.Leads = false
	s.stepDowns++
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *fakeServer) Heartbeat(id string, term uint64) (uint64, error) {
	s.mu.Lock()
	s.heartbeats++
	s.mu.Unlock()
	if getLocked(s, &s.peersSilent) {
		return 0, errors.New("timeout")
	}
	s.RecordResponse(id)
	return term, nil
}

func (s *fakeServer) PreVote(string, uint64) (bool, uint64, error) {
	time.Sleep(getLocked(s, &s.roundTrip))
	return getLocked(s, &s.peersGrantPreVotes), 5, nil
}

func (s *fakeServer) Send(_ string, padding int) error {
	time.Sleep(getLocked(s, &s.sendTime))
	if padding > 0 && getLocked(s, &s.dropLargeMessages) {
		return errors.New("timeout")
	}
	return nil
}

func (s *fakeServer) Ping(context.Context, string) error {
	s.mu.Lock()
	s.pings++
	s.mu.Unlock()
	time.Sleep(getLocked(s, &s.pingTime))
	if getLocked(s, &s.peersRefuse) {
		return ErrRefused
	}
	if getLocked(s, &s.peersSilent) {
		return errors.New("timeout")
	}
	return nil
}

// receivePreVote delivers a pre-vote request for term 6 from a candidate with the same log, and reports whether it is
// granted.
func (s *fakeServer) receivePreVote(candidate string) bool {
	return s.Detector.PreVote(candidate, 6, Position{5, 10})
}

// hearLeader delivers heartbeats of the leader "a" for the given time.
func (s *fakeServer) hearLeader(length time.Duration) {
	for range length / s.heartbeatInterval {
		s.RecordLeaderMessage("a", 5)
		time.Sleep(s.heartbeatInterval)
	}
}

func sleepPast(d time.Duration) {
	time.Sleep(d + time.Millisecond)
	synctest.Wait()
}

// Rule 29: the first campaign is prompt, and each retry waits for a random time.
func TestDetector_CampaignsAfterTheTimeoutAndRetriesAtRandom(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		began := time.Now()
		setLocked(s, &s.peersGrantPreVotes, true)
		sleepPast(time.Minute)
		times := getLocked(s, &s.campaignTimes)
		if first := times[0].Sub(began).Round(time.Millisecond); first != timeout {
			t.Errorf("campaigned after %v, want %v", first, timeout)
		}
		var delays []time.Duration
		for i, at := range times[1:] {
			// After its first campaign, b no longer knows that a is the failed leader, and so lets a campaign first.
			delay := (at.Sub(times[i]) - timeout/2 - campaignStagger).Round(time.Millisecond)
			if limit := timeout / 5 << min(i, 2); delay < 0 || delay > limit {
				t.Errorf("retry %d was delayed by %v, want up to %v", i+1, delay, limit)
			}
			delays = append(delays, delay)
		}
		if spread := slices.Max(delays) - slices.Min(delays); spread < timeout/4 {
			t.Errorf("the delays differ by only %v: %v", spread, delays)
		}
	})
}

// Rule 28: of two rivals that cannot reach each other, only one gets a majority of the pre-votes.
func TestDetector_PrefersOneOfTwoRivals(t *testing.T) {
	for name, c := range map[string]struct {
		first, second string
		secondLog     Position
		pause         time.Duration
		want          bool
	}{
		"a higher ID":                    {"a", "c", Position{5, 10}, 0, false},
		"a lower ID":                     {"c", "a", Position{5, 10}, 0, true},
		"a newer log":                    {"a", "c", Position{5, 11}, 0, true},
		"the same candidate":             {"c", "c", Position{5, 10}, 0, true},
		"after the first one has failed": {"a", "c", Position{5, 10}, timeout / 3, true},
	} {
		t.Run(name, func(t *testing.T) {
			runDetector(t, false, func(t *testing.T, s *fakeServer) {
				sleepPast(timeout)
				if !s.receivePreVote(c.first) {
					t.Fatal("the first candidate is refused")
				}
				sleepPast(c.pause)
				if got := s.Detector.PreVote(c.second, 6, c.secondLog); got != c.want {
					t.Errorf("granted: %t, want %t", got, c.want)
				}
			})
		})
	}
}

func TestDetector_NeedsAMajority(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		sleepPast(time.Minute)
		if got := getLocked(s, &s.campaignTimes); len(got) > 0 {
			t.Fatalf("campaigned at %v without a pre-vote", got)
		}
		setLocked(s, &s.peersGrantPreVotes, true)
		sleepPast(maxPreVotePause)
		if len(getLocked(s, &s.campaignTimes)) != 1 {
			t.Error("a voter that has refused is not asked again")
		}
	})
}

func TestDetector_AllowsForTheSchedulingDelayWhileItLasts(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		setLocked(s, &s.schedulingDelay, 500*time.Millisecond)
		sleepPast(3 * timeout)
		if s.Silent() {
			t.Error("a starved follower suspects its leader")
		}
		setLocked(s, &s.schedulingDelay, 0)
		sleepPast(timeout)
		if !s.Silent() {
			t.Error("a follower that has recovered still trusts its silent leader")
		}
	})
}

func TestDetector_PreVote(t *testing.T) {
	for name, c := range map[string]struct {
		silence   time.Duration
		candidate string
		log       Position
		want      bool
	}{
		"while the leader is heard":   {0, "c", Position{5, 10}, false},
		"from the leader itself":      {0, "a", Position{5, 10}, true},
		"after the timeout":           {timeout, "c", Position{5, 10}, true},
		"with a shorter log":          {timeout, "c", Position{5, 9}, false},
		"with a longer but older log": {timeout, "c", Position{4, 20}, false},
		"with a newer log":            {timeout, "c", Position{6, 2}, true},
	} {
		t.Run(name, func(t *testing.T) {
			runDetector(t, false, func(t *testing.T, s *fakeServer) {
				sleepPast(c.silence)
				if got := s.Detector.PreVote(c.candidate, 6, c.log); got != c.want {
					t.Errorf("granted: %t, want %t", got, c.want)
				}
			})
		})
	}
}

func TestDetector_LowerIDWinsCrossingRequests(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		setLocked(s, &s.roundTrip, 600*time.Millisecond)
		setLocked(s, &s.peersGrantPreVotes, true)
		sleepPast(timeout)
		for range 2 {
			if s.receivePreVote("c") {
				t.Error("b grants c although its own request is in flight")
			}
		}
		if !s.receivePreVote("a") {
			t.Error("b refuses a")
		}
		sleepPast(600 * time.Millisecond)
		if len(getLocked(s, &s.campaignTimes)) > 0 {
			t.Error("b campaigns against a")
		}
	})
}

func TestDetector_IsNotBlockedByACandidateThatCannotWin(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		sleepPast(timeout)
		s.receivePreVote("c")
		setLocked(s, &s.peersGrantPreVotes, true)
		for range 5 {
			sleepPast(100 * time.Millisecond)
			s.receivePreVote("c")
		}
		if len(getLocked(s, &s.campaignTimes)) != 1 {
			t.Error("b keeps deferring to c")
		}
	})
}

// A nearby candidate may need the votes of distant voters.
func TestDetector_WaitsForDistantVotes(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		s.hearLeader(timeout)
		s.recordRoundTrip("a", time.Now().Add(-600*time.Millisecond))
		s.BeginVote()(true)
		sleepPast(timeout)
		if s.Silent() {
			t.Error("an election is restarted before the distant votes can have arrived")
		}
	})
}

func TestDetector_WaitsForASlowVote(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		setLocked(s, &s.peersGrantPreVotes, true)
		stored := s.BeginVote()
		sleepPast(3 * timeout)
		granted := s.receivePreVote("a")
		stored(true)
		sleepPast(timeout / 4)
		if granted || s.receivePreVote("a") || len(getLocked(s, &s.campaignTimes)) > 0 {
			t.Error("an election that is making progress is restarted")
		}
	})
}

func TestDetector_ProbesTheLeaderWhenCallsStall(t *testing.T) {
	runDetector(t, false, func(t *testing.T, s *fakeServer) {
		setLocked(s, &s.dropLargeMessages, true)
		s.hearLeader(time.Minute)
		if s.UnreachableLeader() != "" {
			t.Fatal("an idle follower has sent a large probe")
		}
		s.RecordCallSent()
		s.hearLeader(4 * timeout)
		if s.UnreachableLeader() != "a" || !s.receivePreVote("c") {
			t.Fatal("the follower still trusts its leader")
		}
		setLocked(s, &s.dropLargeMessages, false)
		s.hearLeader(timeout)
		if s.UnreachableLeader() != "" || s.receivePreVote("c") {
			t.Error("the suspicion outlasts its cause")
		}
	})
}

func TestDetector_LeaderStepsDownWithoutAMajority(t *testing.T) {
	runDetector(t, true, func(t *testing.T, s *fakeServer) {
		sleepPast(time.Minute)
		if n := getLocked(s, &s.heartbeats); n != 60*3*2 || getLocked(s, &s.stepDowns) > 0 {
			t.Fatalf("%d heartbeats in a minute, want 3 per second and follower", n)
		}
		setLocked(s, &s.peersSilent, true)
		sleepPast(timeoutsBeforeStepDown*timeout + s.heartbeatInterval)
		if getLocked(s, &s.stepDowns) != 1 {
			t.Error("an isolated leader keeps leading")
		}
	})
}

func TestDetector_LeaderThatCannotCommitStepsDownAndHoldsOff(t *testing.T) {
	runDetector(t, true, func(t *testing.T, s *fakeServer) {
		setLocked(s, &s.dropLargeMessages, true)
		setLocked(s, &s.peersGrantPreVotes, true)
		setLocked(s, &s.view.Log.Index, 11)
		sleepPast(6 * timeout)
		if getLocked(s, &s.stepDowns) != 1 || len(getLocked(s, &s.campaignTimes)) > 0 {
			t.Fatalf("stepped down %d times and campaigned at %v, want once and never", getLocked(s, &s.stepDowns), getLocked(s, &s.campaignTimes))
		}
		setLocked(s, &s.dropLargeMessages, false)
		sleepPast(s.heartbeatInterval + campaignStagger)
		if len(getLocked(s, &s.campaignTimes)) != 1 {
			t.Error("it holds off although its probes pass again")
		}
	})
}
