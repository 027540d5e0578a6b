package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// reservedForMail matches the names that belong to the job "mail".
var reservedForMail = regexp.MustCompile(`^mail(/\.job|/shard/(0|[1-9]\d*)|/replica/[0-9a-f]{16}/([1-9]\d{0,2}|1000)/[A-Z0-9]+)?$`)

// neighborsOfMail returns n names below and beside "mail", which resemble that job's own names.
func neighborsOfMail(random seed.Generator, n int) []string {
	starts := []string{"mail", "mail", "mail2", "x/mail", "mail/shard", "mail/slot", "mail/replica", "mail/replica/0123456789abcdef"}
	segments := []string{
		"shard", "replica", "slot", ".job", "mail", "pay", "", "ü", "a 2 b", "ABCD2345", "0123456789abcdef", "550e8400-e29b",
		"0", "1", "03", "-1", "1234", "1541815603606036482", "9223372036854775807", "99999999999999999999",
	}
	names := []string{"mail/1234/pay", "mail/1541815603606036482/pay", "mail/shard/0/export"}
	for len(names) < n {
		name := starts[random.IntN(len(starts))]
		for range 1 + random.IntN(4) {
			name += "/" + segments[random.IntN(len(segments))]
		}
		if !reservedForMail.MatchString(name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// A sharded job neither notices nor changes other leases, from its first start to its deletion.
func TestShards_IgnoreOtherNames(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		var neighbors []lease.Grant
		hold := func(names []string) {
			for _, name := range names {
				g, err := s.store.Acquire(t.Context(), name, fmt.Sprintf("web-%d/X", len(neighbors)%5), time.Hour)
				s.must(err)
				s.must(s.store.Put(t.Context(), g, []byte(name)))
				neighbors = append(neighbors, g)
			}
		}
		var running [3]atomic.Int64
		register := func(r *jobs.Runner, _ string) {
			n := &running[len(s.replicas)]
			r.Shards("mail", 12, func(ctx context.Context, run *jobs.Run) error {
				n.Add(1)
				defer n.Add(-1)
				return runUntilCanceled(ctx, run)
			})
		}
		wantAfter := func(d time.Duration, want string) {
			t.Helper()
			time.Sleep(d)
			if got := fmt.Sprint(running[0].Load(), running[1].Load(), running[2].Load(), " of ", s.status("mail").ShardsHeld); got != want {
				t.Errorf("the replicas run %s held shards, want %s", got, want)
			}
		}

		names := neighborsOfMail(seed.Rand(t), 300)
		hold(names[150:])
		s.startReplicas(2, register)
		wantAfter(time.Minute, "6 6 0 of 12")
		s.startReplicas(1, register)
		hold(names[:150])
		wantAfter(time.Minute, "4 4 4 of 12")
		for _, g := range neighbors[:100] {
			s.must(s.store.Release(t.Context(), g))
		}
		s.replicas[0].stop()
		wantAfter(10*time.Second, "0 6 6 of 12")
		s.stopAll()
		wantAfter(time.Minute, "0 0 0 of 0")

		s.must(jobs.Forget(t.Context(), s.store, "mail"))
		for i, g := range neighbors {
			if r, err := s.store.Get(t.Context(), g.Name); err != nil || string(r.Data) != g.Name || r.Held() != (i >= 100) {
				t.Errorf("lease %q has changed: %+v, %v", g.Name, r, err)
			}
		}
	})
}

func TestRemove_KeepsJobsBelowTheShards(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		others := []string{"mail-compact", "mail/compact", "mail/shard/0/compact", "mail/shard/rebalance"}
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Shards("mail", 2, func(ctx context.Context, run *jobs.Run) error {
				return errors.Join(run.Checkpoint(ctx, []byte("offset")), runUntilCanceled(ctx, run))
			})
			for _, name := range others {
				r.Cron(name, "7 * * * *", s.recordScheduledTime)
			}
		})
		time.Sleep(time.Minute)
		for _, name := range others {
			s.must(jobs.Pause(t.Context(), s.store, name, 0))
		}
		s.must(s.replicas[0].runner.Remove(t.Context(), "mail"))
		time.Sleep(3 * time.Hour)
		s.wantEvents()
		if _, err := s.store.Get(t.Context(), "mail/shard/1"); !errors.Is(err, lease.ErrNotFound) {
			t.Errorf("the removed job has kept a checkpoint: %v", err)
		}
	})
}
