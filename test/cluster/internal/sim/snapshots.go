package sim

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

// divergeLog partitions the leader while it has as many uncommitted entries in flight as it can send. The old leader
// reconnects after the next leader has written a few entries, so that its log ends near the index of the next leader's
// snapshot.
func divergeLog(w *world, _ *machine) func() {
	lead := w.leader()
	if lead == nil || len(w.machineIDs) == 1 {
		return noop
	}
	p, partitionTime := lead.process, w.randomDuration(600*time.Millisecond, 2600*time.Millisecond)
	w.goroutines.Go(func() {
		ctx, cancel := context.WithTimeout(p.ctx, time.Second)
		defer cancel()
		g, err := p.node().Acquire(ctx, "uncommitted", p.name, time.Second)
		if err != nil {
			return
		}
		w.setLinks(lead, memnet.Link{Cut: true})
		var puts sync.WaitGroup
		for range 4 {
			puts.Go(func() {
				ctx, cancel := context.WithTimeout(p.ctx, 100*time.Millisecond)
				defer cancel()
				_ = p.node().Put(ctx, g, make([]byte, lease.MaxDataLen)) // a full-size entry is sent without waiting for the previous one
			})
		}
		puts.Wait()
		time.Sleep(partitionTime)
		w.setLinks(lead, memnet.Link{})
	})
	return noop
}

const (
	ballastLeaseCount = 20 // with lease.MaxDataLen bytes each, these leases total 1.3 MB

	// maxLargeSnapshots bounds the cost of a run, since the whole state is hashed at every entry.
	maxLargeSnapshots = 2

	maxSnapshotDelay = 2100 * time.Millisecond // Raft takes a snapshot within this time after one is due
)

// forceLargeSnapshot cuts a follower off while more than a megabyte is written. The follower then receives that data as
// a snapshot over a low-bandwidth link. Often the leader crashes during the transfer.
func forceLargeSnapshot(w *world, m *machine) func() {
	lead := w.leader()
	if lead != nil && m == lead {
		m = w.randomOther(lead)
	}
	if lead == nil || m == nil || w.inLargeSnapshot || w.largeSnapshotCount == maxLargeSnapshots {
		return noop
	}
	w.inLargeSnapshot = true
	w.largeSnapshotCount++
	p, narrow, crashes := lead.process, w.lowBandwidthLink(), w.coinFlip()
	transfer := w.randomDuration(0, 3*time.Second)
	w.setLinksLocked(m, true, true, memnet.Link{Cut: true})
	w.goroutines.Go(func() {
		w.tracef("%s misses a large snapshot: %v", m.id, putBallast(p, lease.MaxDataLen))
		time.Sleep(maxSnapshotDelay)
		w.setLinks(m, narrow)
		time.Sleep(transfer)
		w.mu.Lock()
		if crashes && lead.process == p {
			w.stop(lead, true)
			w.afterRandomDelay(3*time.Second, func() { w.restart(lead) })
		}
		w.mu.Unlock()
		time.Sleep(5 * time.Second)
		w.setLinks(m, memnet.Link{})
		w.mu.Lock()
		p = w.randomProcess()
		w.mu.Unlock()
		if p != nil {
			_ = putBallast(p, 0) // shrink the state again, to save processor time
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.inLargeSnapshot = false
	})
	return noop
}

// putBallast writes size bytes of filler data to each of ballastLeaseCount leases. That appends enough log entries to
// trigger a snapshot.
func putBallast(p *process, size int) error {
	ctx, cancel := context.WithTimeout(p.ctx, 3*time.Second)
	defer cancel()
	for i := range ballastLeaseCount {
		g, err := p.node().Acquire(ctx, fmt.Sprint("ballast-", i), p.name, 5*time.Second)
		if err == nil {
			err = p.node().Put(ctx, g, make([]byte, size))
		}
		if err == nil {
			err = p.node().Release(ctx, g)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
