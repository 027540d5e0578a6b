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
	// maxDoubts is the capacity of the queue of doubts. A doubt that is dropped will come again.
	maxDoubts = 16
)

// doubt asks for a probe of a peer. Its result counts only in that term.
type doubt struct {
	id   string
	term uint64
}

// Calling records that a call which needs other servers has been sent: a lease call to the leader, or
// a quorum check. Calls that may wait for a lease must not be recorded.
func (d *Detector) Calling() {
	if d.unanswered.Load() == 0 {
		d.unanswered.Store(int64(time.Since(d.created)) + 1)
	}
}

// Answered records that such a call has received its response.
func (d *Detector) Answered() {
	if d.unanswered.Load() != 0 {
		d.unanswered.Store(0)
	}
}

// callsStalled reports, once, that calls have had no response for the timeout.
func (d *Detector) callsStalled() bool {
	since := d.unanswered.Load()
	return since != 0 && time.Since(d.created)-time.Duration(since) >= d.cfg.Timeout && d.unanswered.CompareAndSwap(since, 0)
}

// doubt starts a probe of a peer, unless one is running.
func (d *Detector) doubt(id string, term uint64) {
	select {
	case d.doubts <- doubt{id, term}:
	default:
	}
}

// doubtVoters probes all other voters.
func (d *Detector) doubtVoters(v View) {
	for _, id := range d.otherVoters(v) {
		d.doubt(id, v.Term)
	}
}

// startProbes runs one probe for each peer that is in doubt.
func (d *Detector) startProbes(ctx context.Context) {
	for {
		select {
		case next := <-d.doubts:
			d.mu.Lock()
			p := d.peer(next.id)
			if p.probingIn < next.term {
				p.probingIn = next.term
				d.work.Go(func() { d.probe(ctx, next.id, next.term) })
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
	d.work.Go(func() {
		for d.cfg.Peers.Send(id, probePadding) != nil || d.cfg.Peers.Ping(ctx, id) != nil {
			if !sleep(ctx, d.interval) {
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
		case <-time.After(d.interval):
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
	holdsOff := time.Since(d.steppedDown) < holdOffTimeouts*d.cfg.Timeout
	return v.Term <= term && (id == d.leader || slices.Contains(v.Voters, id) && (v.Leads || holdsOff))
}

func (d *Detector) setUnreachable(id string, term uint64, unreachable bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.peer(id)
	if p.probingIn != term || unreachable == (p.unreachableIn == term) {
		return
	}
	p.unreachableIn = 0
	if unreachable {
		p.unreachableIn = term
	}
	d.broadcast()
}

func (d *Detector) endProbe(id string, term uint64) {
	d.setUnreachable(id, term, false)
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.peer(id); p.probingIn == term {
		p.probingIn = 0
	}
}

// unreachable reports whether a peer is failing its probe in term. d.mu is held.
func (d *Detector) unreachable(id string, term uint64) bool {
	p := d.peers[id]
	return p != nil && term > 0 && p.unreachableIn == term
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
