package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

const (
	lateAttemptTimeout = 500 * time.Millisecond // after this, the client asks another member
	maxAttemptDelay    = 3 * lateAttemptTimeout
	lateAcquireTTL     = 10 * time.Second
)

// acquireLate lets m execute a client's acquire after another member has answered it, as a member does that was paused.
// The attempt arrives before or after the release. The grants that remain are counted, because no caller has them.
func acquireLate(w *world, m *machine) func() {
	if w.foreignNodeCount > 0 {
		return noop
	}
	w.nameCounter++
	host := w.newMachine(fmt.Sprintf("late-%d", w.nameCounter))
	w.connect(host)
	p := w.newProcess(host, host.id)
	c, err := client.Open(client.Config{Addrs: []string{m.addr}, AttemptTimeout: lateAttemptTimeout, Dial: p.net.Dial, Logger: discardLogger})
	if err != nil {
		w.reportViolation(fmt.Errorf("open client: %w", err))
		return noop
	}
	p.client = c
	w.connectingClients++
	race, member := lateRace{w.newHolder(p, p.name), w.keepsOneLeader()}, m.host
	w.goroutines.Go(func() {
		defer p.cancel()
		defer c.Close()
		if err := w.bindClient(p); err != nil {
			return
		}
		race.sleep(time.Second) // the client learns of the other members
		delay := race.randomDuration(lateAttemptTimeout, maxAttemptDelay)
		w.network.SetLink(p.host, member, memnet.Link{Delay: func() time.Duration { return delay }})
		race.run()
	})
	return noop
}

// lateRace is the caller of acquireLate. It bypasses the oracle, whose model has no attempt that outlasts a successful call.
type lateRace struct {
	*holder
	stableLeader bool // a new leader does not know which calls were abandoned
}

func (r lateRace) run() {
	ctx, cancel := context.WithTimeout(r.process.ctx, lateAcquireTTL)
	defer cancel()
	c, prefix := r.process.client, r.ownerName+"/"
	grants, err := r.acquire(ctx, prefix)
	if err != nil {
		return
	}
	for _, g := range grants {
		r.sleep(r.randomDuration(0, lateAttemptTimeout))
		record, err := c.Get(ctx, g.Name)
		if answered := err == nil || errors.Is(err, lease.ErrNotFound); r.stableLeader && answered && record.Token != g.Token && g.Check() == nil {
			r.world.reportViolation(fmt.Errorf("lease %q has ended before its release", g.Name))
		}
		if err := c.Release(ctx, g); err != nil {
			return
		}
	}
	r.sleep(maxAttemptDelay + time.Second)
	records, err := c.List(ctx, prefix)
	if err != nil {
		return
	}
	orphans := slices.DeleteFunc(records, func(r lease.Record) bool { return !r.Held() })
	r.world.lateAcquires.Add(1)
	r.world.orphanedGrants.Add(int64(len(orphans)))
	if r.stableLeader && len(orphans) > 0 {
		r.world.reportViolation(fmt.Errorf("lease %q was locked again after its release", orphans[0].Name))
	}
}

func (r lateRace) acquire(ctx context.Context, prefix string) ([]lease.Grant, error) {
	if r.rng.IntN(2) == 0 {
		return r.process.client.AcquireAll(ctx, []string{prefix + "a", prefix + "b"}, r.ownerName, lateAcquireTTL)
	}
	g, err := r.process.client.Acquire(ctx, prefix+"a", r.ownerName, lateAcquireTTL)
	return []lease.Grant{g}, err
}
