package jobs_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// This file has the loop and the shards of docs/guides/loops.md.

func poller(store jobs.Store, pollOnce func(context.Context) error) *jobs.Runner {
	r := jobs.New(store, jobs.Config{})
	r.Loop("billing/poller", func(ctx context.Context, _ *jobs.Run) error {
		for ctx.Err() == nil { // ctx ends if this replica stops or loses the lease
			if err := pollOnce(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	return r
}

// The fault strikes the holder in the middle of a poll, which takes a second. If its context ends, it needs another to clean up.
func TestPoller_PollsOnOneReplicaThroughAFault(t *testing.T) {
	for name, c := range map[string]struct {
		disconnect, stop bool
		pause            time.Duration // the longest time without a completed poll
	}{
		"stop":       {false, true, lease.DefaultTTL / 2},
		"crash":      {true, true, lease.DefaultTTL + 3*time.Second},
		"lost lease": {true, false, lease.DefaultTTL + 3*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				var polling, polls atomic.Int32
				pollOnce := func(ctx context.Context) error {
					defer polling.Add(-1)
					if polling.Add(1) > 1 {
						t.Error("two replicas poll")
					}
					if err := workFor(time.Second)(ctx, nil); err != nil {
						time.Sleep(time.Second)
						return err
					}
					polls.Add(1)
					return nil
				}
				holder := &replica{Store: s.store, service: s}
				stop := runInBackground(poller(holder, pollOnce))
				defer stop()
				sleepUntil(5 * time.Second)
				defer runInBackground(poller(s.store, pollOnce))()
				sleepUntil(10500 * time.Millisecond)
				holder.disconnected.Store(c.disconnect)
				if c.stop {
					stop()
				}
				sleepUntil(time.Minute)
				if got, want := polls.Load(), int32((time.Minute-c.pause)/time.Second); got < want {
					t.Errorf("%d polls in a minute, want at least %d", got, want)
				}
			})
		})
	}
}

type consumeFunc = func(ctx context.Context, partition int, offset []byte) ([]byte, error)

// shardsFunc is Runner.Shards, or a release that registers the same function under another name or number.
type shardsFunc func(name string, n int, f jobFunc)

func (f shardsFunc) Shards(name string, n int, work jobFunc) { f(name, n, work) }

func partitions(r shardsFunc, consume consumeFunc) {
	r.Shards("billing/events", 64, func(ctx context.Context, run *jobs.Run) error {
		for ctx.Err() == nil {
			offset, err := consume(ctx, run.Shard, run.LastCheckpoint())
			if err != nil {
				return err
			}
			// Save the batch even if the shard has begun to move meanwhile.
			if err := run.Checkpoint(context.WithoutCancel(ctx), offset); err != nil {
				return err
			}
		}
		return nil
	})
}

// partitionLog counts the batches that were consumed.
type partitionLog struct {
	t       *testing.T
	next    [64]atomic.Int64 // the offset after the last batch
	repeats [64]atomic.Int64
}

// register makes a replica consume a batch a second. It finishes a batch that it has begun, as a sender of mail does.
func (l *partitionLog) register(r *jobs.Runner, _ string) {
	shards := func(name string, n int, f jobFunc) { r.Shards(name, n, f) }
	partitions(shards, func(_ context.Context, partition int, offset []byte) ([]byte, error) {
		n, _ := strconv.ParseInt(string(offset), 10, 64)
		want := l.next[partition].Swap(n + 1)
		if n > want {
			l.t.Errorf("partition %d skips from %d to %d", partition, want, n)
		}
		l.repeats[partition].Add(want - n)
		time.Sleep(time.Second)
		return strconv.AppendInt(nil, n+1, 10), nil
	})
}

// wantProgress checks that every partition is being consumed, and has repeated at most maxRepeats batches.
func (l *partitionLog) wantProgress(maxRepeats int64) {
	l.t.Helper()
	var before [64]int64
	for i := range before {
		before[i] = l.next[i].Load()
	}
	time.Sleep(3 * time.Second)
	for i := range before {
		if now, repeats := l.next[i].Load(), l.repeats[i].Load(); now <= before[i] || repeats > maxRepeats {
			l.t.Errorf("partition %d went from %d to %d, and has repeated %d batches", i, before[i], now, repeats)
		}
	}
}

// Old and new replicas run side by side, and every shard moves in the middle of a batch.
func TestPartitions_RepeatNoBatchInARollout(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		log := &partitionLog{t: t}
		s.startReplicas(3, log.register)
		for i := range 3 {
			time.Sleep(10300 * time.Millisecond)
			s.startReplicas(1, log.register)
			time.Sleep(10300 * time.Millisecond)
			s.replicas[i].stop()
		}
		time.Sleep(10 * time.Second)
		log.wantProgress(0)
	})
}

func TestPartitions_RepeatAtMostOneBatchAfterACrash(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		log := &partitionLog{t: t}
		s.startReplicas(2, log.register)
		time.Sleep(10300 * time.Millisecond)
		s.replicas[0].kill()
		time.Sleep(2 * lease.DefaultTTL)
		log.wantProgress(1)
	})
}

// eventLog is a log in which an event arrives every 20 ms for two minutes. Its offsets are the IDs of the events.
type eventLog struct {
	began    time.Time
	consumed [6000]atomic.Bool
}

// release returns a version of the service with n shards, each of which polls every 5 s. Two shards lag by 30 s, as when
// a backlog is the reason for more shards.
func (l *eventLog) release(name string, n int) func(*jobs.Runner, string) {
	consume := func(ctx context.Context, shard int, offset []byte) ([]byte, error) {
		if err := workFor(5*time.Second)(ctx, nil); err != nil {
			return nil, err
		}
		age := time.Since(l.began)
		if shard == 5 || shard == 70 {
			age -= 30 * time.Second
		}
		last, _ := strconv.Atoi(string(offset))
		for id := last + 1; id <= min(len(l.consumed), int(age/(20*time.Millisecond))); id++ {
			if key := id * 7919 % 1009; key%n == shard {
				l.consumed[id-1].Store(true)
				last = id
			}
		}
		return strconv.AppendInt(nil, int64(last), 10), nil
	}
	return func(r *jobs.Runner, _ string) {
		partitions(func(_ string, _ int, f jobFunc) { r.Shards(name, n, f) }, consume)
	}
}

// The test takes the guide's steps. The cases that lose events are those against which it warns.
func TestPartitions_ChangeTheirNumberWithoutLosingEvents(t *testing.T) {
	const oldName, newName = "billing/events", "billing/events-2"
	for name, c := range map[string]struct {
		from, to int
		name     string
		wantLoss bool
	}{
		"doubled":                 {64, 128, oldName, false},
		"no multiple":             {64, 96, oldName, true},
		"no multiple and renamed": {64, 96, newName, false},
		"halved":                  {128, 64, oldName, true},
		"halved and renamed":      {128, 64, newName, false},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				log := &eventLog{began: time.Now()}
				s.startReplicas(2, log.release(oldName, c.from))
				sleepUntil(time.Minute)
				s.must(jobs.Pause(t.Context(), s.store, oldName, 0))
				for i := range 2 {
					time.Sleep(10 * time.Second)
					s.startReplicas(1, log.release(c.name, c.to))
					s.replicas[i].stop()
				}
				if c.name == oldName {
					s.must(jobs.Resume(t.Context(), s.store, oldName))
				} else {
					s.must(jobs.Forget(t.Context(), s.store, oldName))
				}
				sleepUntil(3 * time.Minute)
				lost := 0
				for i := range log.consumed {
					if !log.consumed[i].Load() {
						lost++
					}
				}
				if (lost > 0) != c.wantLoss {
					t.Errorf("%d events are lost; want a loss: %t", lost, c.wantLoss)
				}
			})
		})
	}
}

// blockedWrites is a store whose Put waits for its context, as on a node without a majority.
type blockedWrites struct {
	jobs.Store
	blocked *atomic.Bool
}

func (s blockedWrites) Put(ctx context.Context, g lease.Grant, data []byte) error {
	if s.blocked.Load() {
		<-ctx.Done()
		return errors.Join(lease.ErrUnavailable, ctx.Err())
	}
	return s.Store.Put(ctx, g, data)
}

// The context of the checkpoint never ends, so the runner's own limit must end the call.
func TestPartitions_StopInAnOutage(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var blocked atomic.Bool
		s.wrap = func(inner jobs.Store) jobs.Store { return blockedWrites{inner, &blocked} }
		s.startReplicas(1, (&partitionLog{t: t}).register)
		time.Sleep(10300 * time.Millisecond)
		blocked.Store(true)
		began := time.Now()
		s.replicas[0].kill()
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("the replica took %v to stop, which is longer than Kubernetes waits", took)
		}
	})
}
