package failover

import (
	"context"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// Heartbeats prove little. They are small, they travel in one direction, and they do not use the
// connection that carries lease calls and quorum checks. A probe tests the rest of the path to a peer
// (rule 26). It runs only when calls or commits have stalled, or when another voter has lost the leader.
const (
	// ProbePaddingBytes exceeds a jumbo frame, so that a path that drops large packets fails the probe.
	ProbePaddingBytes = 10 << 10
	// timeoutsPerProbe is the time within which a probe must pass, as a multiple of Config.Timeout.
	timeoutsPerProbe = 2
	// timeoutsBeforeNextCampaign is how long failing probes keep a former leader from campaigning, as a multiple of
	// Config.Timeout. Vote requests are small enough to pass, so the former leader could otherwise win again at once.
	timeoutsBeforeNextCampaign = 10
	// dialTimeout is the transport's timeout before it has adapted to a slow path. If a path has just become so slow
	// that a dial takes longer, the first attempt of a probe fails.
	dialTimeout = 2 * time.Second
	// maxProbeRequests is the capacity of the queue of probe requests. A dropped request will be repeated.
	maxProbeRequests = 16
)

// probeRequest asks for a probe of the peer id. The probe's result is valid only during term.
type probeRequest struct {
	id   string
	term uint64
}

// RecordCallSent records that a call which needs other servers has been sent: a lease call to the leader, or
// a quorum check. Calls that may wait for a lease must not be recorded.
func (d *Detector) RecordCallSent() {
	if d.oldestPendingCall.Load() == 0 {
		d.oldestPendingCall.Store(int64(time.Since(d.createdAt)) + 1)
	}
}

// RecordCallResponse records that a call that was reported to RecordCallSent has received its response.
func (d *Detector) RecordCallResponse() {
	if d.oldestPendingCall.Load() != 0 {
		d.oldestPendingCall.Store(0)
	}
}

// callsStalled reports whether calls have had no response for Config.Timeout. It returns true only once for each stall.
func (d *Detector) callsStalled() bool {
	since := d.oldestPendingCall.Load()
	return since != 0 && time.Since(d.createdAt)-time.Duration(since) >= d.cfg.Timeout && d.oldestPendingCall.CompareAndSwap(since, 0)
}

// requestProbe starts a probe of a peer, unless one is running.
func (d *Detector) requestProbe(id string, term uint64) {
	select {
	case d.probeRequests <- probeRequest{id, term}:
	default:
	}
}

// probeVoters probes all other voters.
func (d *Detector) probeVoters(v View) {
	for _, id := range d.otherVoters(v) {
		d.requestProbe(id, v.Term)
	}
}

// startProbes runs the requested probes, at most one per peer.
func (d *Detector) startProbes(ctx context.Context) {
	for {
		select {
		case next := <-d.probeRequests:
			d.mu.Lock()
			p := d.peer(next.id)
			if p.probeTerm < next.term {
				p.probeTerm = next.term
				d.goroutines.Go(func() { d.probe(ctx, next.id, next.term) })
			}
			d.mu.Unlock()
		case <-ctx.Done():
			return
		}
	}
}

// probe sends a large message and a ping to a peer until both succeed. If that takes longer than the time limit, the
// peer is marked as unreachable until the probe passes or is no longer needed.
func (d *Detector) probe(ctx context.Context, id string, term uint64) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer d.endProbe(id, term)
	passed := make(chan struct{})
	d.goroutines.Go(func() {
		pinged := make(chan bool, 1)
		d.goroutines.Go(func() { pinged <- d.repeatUntilSuccess(ctx, func() error { return d.cfg.Peers.Ping(ctx, id) }) })
		if d.repeatUntilSuccess(ctx, func() error { return d.cfg.Peers.Send(id, ProbePaddingBytes) }) && <-pinged {
			close(passed)
		}
	})
	d.requestMeasurement(id) // a path that has slowed down must not fail the probe
	began := time.Now()
	for d.isProbeNeeded(id, term) {
		select {
		case <-passed:
			d.setUnreachable(id, term, false)
			wait.Sleep(ctx, d.cfg.Timeout) // limits the rate of probes
			return
		case <-time.After(d.heartbeatInterval):
		case <-ctx.Done():
			return
		}
		overdue := time.Since(began) - d.probeTimeLimit(id)
		if overdue > 0 && overdue > d.cfg.Lag.Allowance(0) {
			d.setUnreachable(id, term, true)
		}
	}
}

// repeatUntilSuccess calls send until it succeeds, and reports false if ctx ends first.
func (d *Detector) repeatUntilSuccess(ctx context.Context, send func() error) bool {
	for send() != nil {
		if !wait.Sleep(ctx, d.heartbeatInterval) {
			return false
		}
	}
	return true
}

// probeTimeLimit returns how long the probe of a peer may take. The probe may need a new connection.
func (d *Detector) probeTimeLimit(id string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	roundTrips := 1 + roundTripsPerReconnect
	if d.roundTripTime(id, roundTripsPerReconnect) >= dialTimeout {
		roundTrips *= 2
	}
	return timeoutsPerProbe*d.cfg.Timeout + d.roundTripTime(id, roundTrips)
}

// isProbeNeeded reports whether a decision can still depend on the probe of a peer.
func (d *Detector) isProbeNeeded(id string, term uint64) bool {
	v := d.cfg.Raft.View()
	d.mu.Lock()
	defer d.mu.Unlock()
	holdsOff := time.Since(d.steppedDownAt) < timeoutsBeforeNextCampaign*d.cfg.Timeout
	return v.Term <= term && (id == d.leader || (slices.Contains(v.Voters, id) && (v.Leads || holdsOff)))
}

func (d *Detector) setUnreachable(id string, term uint64, unreachable bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.peer(id)
	if p.probeTerm != term || unreachable == (p.unreachableTerm == term) {
		return
	}
	p.unreachableTerm = 0
	if unreachable {
		p.unreachableTerm = term
	}
	d.signalChange()
}

func (d *Detector) endProbe(id string, term uint64) {
	d.setUnreachable(id, term, false)
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.peer(id); p.probeTerm == term {
		p.probeTerm = 0
	}
}

// isUnreachable reports whether a peer is failing its probe in term. d.mu is held.
func (d *Detector) isUnreachable(id string, term uint64) bool {
	p := d.peers[id]
	return p != nil && term > 0 && p.unreachableTerm == term
}

// leaderUnreachable reports whether the leader is failing its probe. d.mu is held.
func (d *Detector) leaderUnreachable() bool { return d.isUnreachable(d.leader, d.term) }

// UnreachableLeader returns the ID of the leader if its heartbeats arrive but it is failing its probe,
// and "" otherwise.
func (d *Detector) UnreachableLeader() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.leaderSilent || !d.leaderUnreachable() {
		return ""
	}
	return d.leader
}
