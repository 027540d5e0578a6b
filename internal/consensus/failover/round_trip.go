package failover

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// The timeouts of this package grow with the round-trip time to a peer, so that time must follow the path in both
// directions (rule 27). If it stayed low after the path has slowed down, a healthy leader would fail its probes. If it
// stayed high after a stall, the next failover would be late.
//
// The latest round trip therefore counts, but only until the next one is overdue. After that the shortest one ever
// measured counts. A path that is slower than usual is measured continuously, so its latest round trip always counts
// while the peer responds. Any other path costs no additional messages.
const (
	// maxSilence is the longest wait for a leader, however slow its path was. It leaves time for an election within the
	// bound on a failover (G9).
	maxSilence = 2 * time.Second
	// maxMeasureRequests is the capacity of the queue of measurement requests. A dropped request will be repeated.
	maxMeasureRequests = 16
)

// roundTrips holds the measurements of the path to one peer.
type roundTrips struct {
	shortest, latest time.Duration // 0 before the first measurement
	latestExpiry     time.Time     // when latest stops counting
	pinged           bool          // a ping has succeeded
	measuring        bool          // trackPath is running
}

// roundTripTime returns the duration of n round trips to a peer. d.mu is held.
func (d *Detector) roundTripTime(id string, n int) time.Duration {
	p := d.peers[id]
	if p == nil {
		return 0
	}
	if time.Now().Before(p.roundTrips.latestExpiry) {
		return time.Duration(n) * p.roundTrips.latest
	}
	return time.Duration(n) * p.roundTrips.shortest
}

// longestRoundTrip returns the round-trip time to the most distant peer. d.mu is held.
func (d *Detector) longestRoundTrip() (longest time.Duration) {
	for id := range d.peers {
		longest = max(longest, d.roundTripTime(id, 1))
	}
	return longest
}

// recordRoundTrip records that a peer has just responded to a request that was sent at the given time. It reports
// whether the path is slower than usual.
func (d *Detector) recordRoundTrip(id string, sent time.Time) (slow bool) {
	took := min(max(1, time.Since(sent)), max(maxSilence-d.cfg.Timeout, d.cfg.Timeout))
	d.mu.Lock()
	defer d.mu.Unlock()
	r := &d.peer(id).roundTrips
	r.shortest, r.latest = min(took, cmp.Or(r.shortest, took)), took
	r.latestExpiry = time.Now().Add(d.cfg.Timeout + took*3/2)
	return took > r.shortest+d.cfg.Timeout/10
}

// measureRoundTrip pings a peer and records the round-trip time. The first ping may include the time to connect, so it
// is repeated.
func (d *Detector) measureRoundTrip(ctx context.Context, id string) (responded, slow bool) {
	ctx, cancel := context.WithTimeout(ctx, connectInterval)
	defer cancel()
	d.mu.Lock()
	pinged := d.peer(id).roundTrips.pinged
	d.mu.Unlock()
	if !pinged && d.cfg.Peers.Ping(ctx, id) != nil {
		return false, false
	}
	sent := time.Now()
	if d.cfg.Peers.Ping(ctx, id) != nil {
		return false, false
	}
	d.mu.Lock()
	d.peer(id).roundTrips.pinged = true
	d.mu.Unlock()
	return true, d.recordRoundTrip(id, sent)
}

// requestMeasurement starts trackPath for a peer, unless it is running.
func (d *Detector) requestMeasurement(id string) {
	select {
	case d.measureRequests <- id:
	default:
	}
}

// startMeasurements runs the requested measurements, at most one per peer.
func (d *Detector) startMeasurements(ctx context.Context) {
	for {
		select {
		case id := <-d.measureRequests:
			d.mu.Lock()
			if r := &d.peer(id).roundTrips; !r.measuring {
				r.measuring = true
				d.goroutines.Go(func() { d.trackPath(ctx, id) })
			}
			d.mu.Unlock()
		case <-ctx.Done():
			return
		}
	}
}

// trackPath measures the path to a peer once, and then for as long as it is slower than usual and the peer has a vote.
func (d *Detector) trackPath(ctx context.Context, id string) {
	for {
		_, slow := d.measureRoundTrip(ctx, id)
		if !slow || !slices.Contains(d.cfg.Raft.View().Voters, id) || !wait.Sleep(ctx, d.heartbeatInterval) {
			break
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peer(id).roundTrips.measuring = false
}
