package failover

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/clock"
)

const (
	// connectPause is the time between two rounds of keepConnected.
	connectPause = 5 * time.Second
	// maxDistance limits the round trip time for which deadlines allow.
	maxDistance = time.Second
)

// keepConnected keeps open the connections that an election and a new leader need. Opening them after
// a failure would take seconds between distant servers, or in a process that is short of CPU.
func (d *Detector) keepConnected(ctx context.Context) {
	for {
		change := d.cfg.Raft.Change()
		d.connectAll(ctx)
		select {
		case <-time.After(clock.UntilTick(connectPause)):
		case <-change:
			sleep(ctx, d.interval) // changes come in bursts
		case <-ctx.Done():
			return
		}
	}
}

// connectAll connects a voter to the other voters, and a standby to its leader.
func (d *Detector) connectAll(ctx context.Context) {
	v := d.cfg.Raft.View()
	d.mu.Lock()
	leader, silent := d.leader, d.silent
	maps.DeleteFunc(d.peers, func(id string, p *peer) bool {
		return id != leader && !slices.Contains(v.Members, id) && p.probingIn == 0 && p.asking == 0 && p.beatingIn == 0
	})
	d.mu.Unlock()
	switch {
	case slices.Contains(v.Voters, d.cfg.Self):
		for _, id := range d.otherVoters(v) {
			d.work.Go(func() { d.connect(ctx, id, !v.Leads) })
		}
	case leader != "" && !silent:
		d.work.Go(func() { d.connect(ctx, leader, false) })
	}
}

// connect pings a peer. If mayLead is set, it also opens the two Raft connections that a leader needs,
// one for entries and one for heartbeats.
func (d *Detector) connect(ctx context.Context, id string, mayLead bool) {
	ctx, cancel := context.WithTimeout(ctx, connectPause)
	defer cancel()
	if !d.measureDistance(ctx, id) {
		d.mu.Lock()
		leads, term := id == d.leader, d.term
		d.mu.Unlock()
		if leads {
			d.doubt(id, term)
		}
		return
	}
	if mayLead {
		d.work.Go(func() { _ = d.cfg.Peers.Send(id, 0) })
		_ = d.cfg.Peers.Send(id, 0) // an election opens a connection that is missing
	}
}

// measureDistance pings a peer and reports whether it responded. The first ping may include the time
// to connect, so an unknown peer gets two.
func (d *Detector) measureDistance(ctx context.Context, id string) bool {
	d.mu.Lock()
	known := d.peer(id).distance > 0
	d.mu.Unlock()
	if !known && d.cfg.Peers.Ping(ctx, id) != nil {
		return false
	}
	sent := time.Now()
	if d.cfg.Peers.Ping(ctx, id) != nil {
		return false
	}
	took := max(1, time.Since(sent))
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.peer(id); p.distance == 0 || took < p.distance {
		p.distance = took
	}
	return true
}

// roundTrips returns the time of n round trips to a peer. It uses the shortest one ever measured, which
// no stall or load can raise. d.mu is held.
func (d *Detector) roundTrips(id string, n int) time.Duration {
	p := d.peers[id]
	if p == nil {
		return 0
	}
	return time.Duration(n) * min(p.distance, maxDistance)
}
