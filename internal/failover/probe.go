package failover

import (
	"context"
	"slices"
	"time"
)

// Heartbeats prove little. They are small, they travel in one direction, and they do not use the
// connection that carries lease calls and quorum checks. A probe tests the rest of the path to a peer
// (rule 26). It runs only when calls or commits have stalled, or when another voter has lost the leader.
const (
	// probePadding exceeds a jumbo frame, so that a path that drops large packets fails the probe.
	probePadding = 10 << 10
	// probeTimeouts is the number of timeouts within which a probe must pass.
	probeTimeouts = 2
	// holdOffTimeouts is the number of timeouts for which failed probes keep a former leader from
	// campaigning. Votes are small messages, so it could otherwise win again at once.
	holdOffTimeouts = 10
	// maxProbeRequests is the capacity of the queue of probe requests. A dropped request will be repeated.
	maxProbeRequests = 16
)

// probeRequest asks for a probe of a peer. Its result counts only in that term.
type probeRequest struct {
	id   string
	term uint64
}

// RecordCallSent records that a call which needs other servers has been sent: a lease call to the leader, or
// a quorum check. Calls that may wait for a lease must not be recorded.
func (d *Detector) RecordCallSent() {
	if d.oldestPendingCall.Load() == 0 {
		d.oldestPendingCall.Store(int64(time.Since(d.created)) + 1)
	}
}

// RecordCallResponse records that such a call has received its response.
func (d *Detector) RecordCallResponse() {
	if d.oldestPendingCall.Load() != 0 {
		d.oldestPendingCall.Store(0)
	}
}

// callsStalled reports, once, that calls have had no response for the timeout.
func (d *Detector) callsStalled() bool {
	since := d.oldestPendingCall.Load()
	return since != 0 && time.Since(d.created)-time.Duration(since) >= d.cfg.Timeout && d.oldestPendingCall.CompareAndSwap(since, 0)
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

// probe marks a peer as unreachable from the time limit until the probe passes or stops mattering.
func (d *Detector) probe(ctx context.Context, id string, term uint64) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer d.endProbe(id, term)
	passed := make(chan struct{})
	d.goroutines.Go(func() {
		for d.cfg.Peers.Send(id, probePadding) != nil || d.cfg.Peers.Ping(ctx, id) != nil {
			if !sleep(ctx, d.heartbeatInterval) {
				return
			}
		}
		close(passed)
	})
	d.mu.Lock()
	deadline := time.Now().Add(probeTimeouts*d.cfg.Timeout + d.roundTrips(id, 1+reconnectTrips))
	d.mu.Unlock()
	for d.probeMatters(id, term) {
		select {
		case <-passed:
			d.setUnreachable(id, term, false)
			sleep(ctx, d.cfg.Timeout) // limits the rate of probes
			return
		case <-time.After(d.heartbeatInterval):
		case <-ctx.Done():
			return
		}
		if time.Now().After(deadline) && time.Now().After(deadline.Add(d.cfg.Lag.Allowance(0))) {
			d.setUnreachable(id, term, true)
		}
	}
}

// probeMatters reports whether a decision can still depend on the probe of a peer.
func (d *Detector) probeMatters(id string, term uint64) bool {
	v := d.cfg.Raft.View()
	d.mu.Lock()
	defer d.mu.Unlock()
	holdsOff := time.Since(d.steppedDownAt) < holdOffTimeouts*d.cfg.Timeout
	return v.Term <= term && (id == d.leader || slices.Contains(v.Voters, id) && (v.Leads || holdsOff))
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
	d.broadcast()
}

func (d *Detector) endProbe(id string, term uint64) {
	d.setUnreachable(id, term, false)
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.peer(id); p.probeTerm == term {
		p.probeTerm = 0
	}
}

// unreachable reports whether a peer is failing its probe in term. d.mu is held.
func (d *Detector) unreachable(id string, term uint64) bool {
	p := d.peers[id]
	return p != nil && term > 0 && p.unreachableTerm == term
}

// leaderUnreachable reports whether the leader is failing its probe. d.mu is held.
func (d *Detector) leaderUnreachable() bool { return d.unreachable(d.leader, d.term) }

// UnreachableLeader returns the ID of the leader if its heartbeats arrive but it is failing its probe,
// and "" otherwise.
func (d *Detector) UnreachableLeader() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.silent || !d.leaderUnreachable() {
		return ""
	}
	return d.leader
}
