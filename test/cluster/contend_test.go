//go:build unix

package cluster

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"os/signal"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
)

// contendForLeases repeatedly acquires and holds each name in p.Contended until ctx ends, and reports every successful
// check of a grant.
func contendForLeases(ctx context.Context, n *raftlease.Node, p nodeSpec, out *json.Encoder) {
	var mu sync.Mutex // guards out
	emit := func(r report) {
		mu.Lock()
		defer mu.Unlock()
		_ = out.Encode(r)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, name := range p.Contended {
		wg.Go(func() {
			for ctx.Err() == nil {
				job := lease.Job{Name: name, TTL: p.TTL}
				_ = lease.Run(ctx, n, job, func(ctx context.Context, g lease.Grant) error {
					observeGrant(ctx, g, emit)
					return nil
				})
			}
		})
	}
}

// schedulingSlack is how long a goroutine may wait for a busy processor.
const schedulingSlack = 500 * time.Millisecond

// observeGrant checks g periodically, until it is lost or a random time has passed.
func observeGrant(ctx context.Context, g lease.Grant, emit func(report)) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	last := machineTime()
	for end := last + rand.N(2*g.TTL); last < end; {
		// Read the time before the check, so that a freeze in between makes the hold seem shorter, not longer.
		now, err := machineTime(), g.Check()
		r := report{Name: g.Name, Owner: g.Owner, Token: g.Token, At: now}
		if now-last > g.TTL+schedulingSlack { // the freeze was so long that even a renewal just before it has expired
			r.What = "lost in a freeze"
			if err == nil {
				r.What = "good after a freeze"
			}
			emit(r)
		}
		if err != nil {
			return
		}
		r.What = "holds"
		emit(r)
		last = now
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// machineTime reads a clock that all processes on the machine share.
func machineTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic(err)
	}
	return time.Duration(ts.Nano())
}

// limitFileSize makes writes beyond maxBytes of any file fail, as on a full disk. Zero means no limit.
func limitFileSize(maxBytes uint64) error {
	if maxBytes == 0 {
		return nil
	}
	signal.Ignore(unix.SIGXFSZ)
	return unix.Setrlimit(unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: maxBytes, Max: maxBytes})
}
