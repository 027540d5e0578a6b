package programs

// These tests check what docs/guides/readers-and-writer.md says about the order of callers, and each limit that it names.

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

func TestReadersAndWriter_Order(t *testing.T) {
	runTrials(t,
		trial{"a writer waits for every permit", lockStores, withSharedLock(waitForEveryPermit)},
		trial{"a new reader waits behind a writer", lockStores, withSharedLock(waitBehindAWriter)},
		trial{"writers get in among busy readers", lockStores, withSharedLock(writeAmongBusyReaders)},
		trial{"readers get in among busy writers", lockStores, withSharedLock(readAmongBusyWriters)},
		trial{"the printed backup gets in between batches", nodeAndPostgres, withSharedLock(backUpBetweenBatches)},
	)
}

func TestReadersAndWriter_Limits(t *testing.T) {
	runTrials(t,
		trial{"a plain lock ignores readers", nodeAndPostgres, withSharedLock(lockBesideAReader)},
		trial{"nested calls block", nodeAndPostgres, withSharedLock(nestCalls)},
		trial{"a further permit ignores the writer", nodeAndPostgres, withSharedLock(raiseMaxReaders)},
		trial{"MaxWait counts twice", raftStores[:1], withSharedLock(waitTwice)}, // needs virtual time
		trial{"a second permit blocks at full load", nodeAndPostgres, withSharedLock(nestPermits)},
	)
}

// holdAllPermits returns as many readers as can work at once.
func (l *sharedLock) holdAllPermits() (readers []*holder) {
	l.Helper()
	for i := range maxReaders {
		readers = append(readers, l.hold(reader, i%replicas))
	}
	return readers
}

func waitForEveryPermit(l *sharedLock) {
	readers := l.holdAllPermits()
	l.wantBlocked(l.ctx, reader, l.stores[0])
	for _, r := range readers {
		must(l, r.finish())
	}
	held := map[string]bool{}
	for _, g := range l.hold(writer, 0).grants {
		held[g.Name] = true
	}
	for _, r := range readers {
		if !held[r.grants[0].Name] {
			l.Errorf("the writer does not hold the permit %s", r.grants[0].Name)
		}
	}
	l.wantBlocked(l.ctx, reader, l.stores[1])
	l.wantBlocked(l.ctx, writer, l.stores[1])
}

// unreadableStore fails every Get, as an overloaded store can.
type unreadableStore struct{ lease.CommonStore }

func (unreadableStore) Get(context.Context, string) (lease.Record, error) {
	return lease.Record{}, lease.ErrUnavailable
}

func waitBehindAWriter(l *sharedLock) {
	first := l.hold(reader, 0)
	l.wantBlocked(l.ctx, writer, l.stores[1])
	must(l, l.hold(reader, 2).finish()) // a writer that has given up keeps nobody out

	named := patientJob
	named.Owner = "backup"
	w := l.start(writer, l.stores[1], named)
	l.awaitClosedGate(l.stores[1])
	l.wantBlocked(l.ctx, reader, l.stores[2])
	l.wantBlocked(l.ctx, reader, unreadableStore{l.stores[2]})
	next := l.start(reader, l.stores[2], patientJob)
	must(l, first.finish())
	must(l, l.await(w).finish())
	must(l, l.await(next).finish())
}

// workUnevenly keeps callers from finishing together, which would free all permits by chance.
func workUnevenly(ctx context.Context, _ []lease.Grant) error {
	return workFor(100*time.Millisecond+rand.N(200*time.Millisecond))(ctx, nil)
}

// There are more readers than permits, so some always wait.
func writeAmongBusyReaders(l *sharedLock) {
	for i := range maxReaders + 5 {
		l.keepCalling(reader, l.stores[i%replicas], patientJob, workUnevenly)
	}
	for replica := range replicas {
		l.awaitMore(reader, 2*maxReaders)
		must(l, l.hold(writer, replica).finish())
	}
}

// The last replica has no writer, so on SQL its reader shares no wait queue with them.
func readAmongBusyWriters(l *sharedLock) {
	for i := range 4 {
		l.keepCalling(writer, l.stores[i%2], patientJob, workUnevenly)
	}
	for replica := range replicas {
		l.awaitMore(writer, 2)
		must(l, l.hold(reader, replica).finish())
	}
}

func backUpBetweenBatches(l *sharedLock) {
	for i := range 2 * replicas {
		l.callers.Go(func() {
			_ = importBatches(l.ctx, l.stores[i%replicas], func(ctx context.Context, _ lease.Grant) error {
				defer l.enter(ctx, reader)()
				return workUnevenly(ctx, nil)
			})
		})
	}
	l.awaitMore(reader, 10)
	must(l, backUpAlone(l.ctx, l.stores[0], func(ctx context.Context, _ []lease.Grant) error {
		defer l.enter(ctx, writer)()
		return workUnevenly(ctx, nil)
	}))
	l.awaitMore(reader, 10)
}

func lockBesideAReader(l *sharedLock) {
	first := l.hold(reader, 0)
	plain, err := lease.Lock(l.ctx, l.stores[1], patientJob)
	must(l, err)
	defer plain.Unlock()
	must(l, l.hold(reader, 2).finish())
	must(l, first.finish())
	l.wantBlocked(l.ctx, writer, l.stores[2])
}

func nestCalls(l *sharedLock) {
	store := l.stores[0]
	outer := l.hold(reader, 0)
	l.wantBlocked(outer.ctx, writer, store)
	must(l, l.run(outer.ctx, reader, store, patientJob, doNothing)) // succeeds only while no writer waits
	w := l.start(writer, store, patientJob)
	l.awaitClosedGate(store)
	l.wantBlocked(outer.ctx, reader, store)
	must(l, outer.finish())
	l.await(w)
	l.wantBlocked(w.ctx, reader, store)
	l.wantBlocked(w.ctx, writer, store)
}

// A replica with a larger maxReaders has a permit that the writers of the other replicas do not take.
func raiseMaxReaders(l *sharedLock) {
	l.hold(writer, 0)
	larger := patientJob
	larger.Slots = maxReaders + 1
	h, err := lease.Lock(l.ctx, l.stores[1], larger)
	must(l, err)
	must(l, h.Unlock())
}

// Readers keep all permits, and a writer keeps the gate for a further 9 s.
func waitTwice(l *sharedLock) {
	l.holdAllPermits()
	job := patientJob
	job.MaxWait = 10 * time.Second
	for _, s := range []side{reader, writer} {
		l.start(writer, l.stores[0], job)
		time.Sleep(time.Second)
		began := time.Now()
		err := l.run(l.ctx, s, l.stores[1], job, doNothing)
		if took := time.Since(began); !errors.Is(err, lease.ErrHeld) || took < 18*time.Second || took > 2*job.MaxWait {
			l.Errorf("the %s got %v after %v, want ErrHeld after about 19s", s, err, took)
		}
	}
}

// The section on permits in docs/guides/leases.md warns of this deadlock.
func nestPermits(l *sharedLock) {
	job := patientJob
	job.Slots = replicas
	var permits [replicas]*lease.Handle
	for i, store := range l.stores {
		h, err := lease.Lock(l.ctx, store, job)
		must(l, err)
		defer h.Unlock()
		permits[i] = h
	}
	job.MaxWait = time.Second
	var holders sync.WaitGroup
	defer holders.Wait()
	for i, store := range l.stores {
		holders.Go(func() {
			if second, err := lease.Lock(permits[i].Context(), store, job); err == nil {
				l.Errorf("replica %d has got a second permit", i)
				_ = second.Unlock()
			}
		})
	}
}
