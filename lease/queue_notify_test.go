package lease_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// notifyingStore is a polled store whose notifications the test sends.
type notifyingStore struct {
	polledStore
	notifications chan struct{} // nil for a store without notifications

	mu  sync.Mutex
	log []string
}

func newNotifyingStore(s *faultyStore) *notifyingStore {
	return &notifyingStore{polledStore: polledStore{s}, notifications: make(chan struct{}, 1)}
}

// Released implements lease.Notifier.
func (n *notifyingStore) Released(name string) (<-chan struct{}, func()) {
	n.record("begin " + name)
	return n.notifications, func() { n.record("end " + name) }
}

func (n *notifyingStore) record(what string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.log = append(n.log, what)
}

// assertSubscriptions checks the sequence of subscriptions and cancellations.
func (n *notifyingStore) assertSubscriptions(t testing.TB, want ...string) {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Equal(n.log, want) {
		t.Errorf("subscriptions %q, want %q", n.log, want)
	}
}

// rarelyPollingJob polls so rarely that only a notification can start it promptly.
var rarelyPollingJob = lease.Job{Name: "x", TTL: time.Minute, Poll: time.Hour}

// runAsStandby runs one tenure of rarelyPollingJob through RunLoop, which makes no early polls.
func runAsStandby(s lease.Store, f func(context.Context, lease.Grant) error) error {
	ctx, cancel := context.WithCancel(bg)
	defer cancel()
	return lease.RunLoop(ctx, s, rarelyPollingJob, func(ctx context.Context, g lease.Grant) error {
		defer cancel()
		return f(ctx, g)
	})
}

// The store will signal the release of a local holder, so the next caller makes no early polls.
func TestRun_AwaitsTheNotificationOfALocalRelease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		n := newNotifyingStore(s)
		holdFor(t, s.Store, "x", time.Millisecond)
		time.AfterFunc(2*time.Second, func() { n.notifications <- struct{}{} })
		took := callTogether(t, 2, func(int) error { return lease.Run(bg, n, rarelyPollingJob, workFor(time.Second)) })
		if took != 3*time.Second {
			t.Errorf("took %v, want the second caller to start at the notification", took)
		}
	})
}

// The notification of the release starts the job long before the next poll. An earlier, spurious notification only
// causes one refused acquire.
func TestRun_IsNotified(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		n := newNotifyingStore(s)
		g := acquireAsOtherOwner(t, s, 3*time.Hour)
		n.notifications <- struct{}{}
		var freed time.Time
		time.AfterFunc(10*time.Minute, func() {
			freed = time.Now()
			if err := s.Store.Release(bg, g); err != nil {
				t.Error(err)
			}
			n.notifications <- struct{}{}
		})
		err := runAsStandby(n, func(context.Context, lease.Grant) error {
			if d := time.Since(freed); d != 0 {
				t.Errorf("began %v after the notification", d)
			}
			n.assertSubscriptions(t, "begin x", "end x") // the subscription ends before the job starts
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		if got := s.callCount("acquire"); got != 3 {
			t.Errorf("%d acquires, want 3: at first, for the first hint, for the release", got)
		}
	})
}

// A lost notification only delays the job until the next poll.
func TestRun_NotificationIsLost(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		for _, hints := range []chan struct{}{make(chan struct{}), nil} {
			n := newNotifyingStore(s)
			n.notifications = hints
			g := acquireAsOtherOwner(t, s, 3*time.Hour)
			start := time.Now()
			time.AfterFunc(time.Minute, func() {
				if err := s.Store.Release(bg, g); err != nil {
					t.Error(err)
				}
			})
			err := runAsStandby(n, func(context.Context, lease.Grant) error {
				if d := time.Since(start); d < rarelyPollingJob.Poll || d > rarelyPollingJob.Poll*5/4+1 {
					t.Errorf("began after %v, want the poll interval %v", d, rarelyPollingJob.Poll)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
			n.assertSubscriptions(t, "begin x", "end x")
		}
	})
}

// A job subscribes to notifications only if it has to wait, and unsubscribes when it gives up.
func TestRun_SubscribesOnlyWhileWaiting(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		n := newNotifyingStore(s)
		if err := lease.Run(bg, n, rarelyPollingJob, func(context.Context, lease.Grant) error { return nil }); err != nil {
			t.Error(err)
		}
		acquireAsOtherOwner(t, s, 3*time.Hour)
		job := rarelyPollingJob
		job.NoWait = true
		if err := lease.Run(bg, n, job, failIfCalled(t)); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("%v, want ErrHeld", err)
		}
		n.assertSubscriptions(t)

		ctx, cancel := context.WithCancel(bg)
		time.AfterFunc(time.Minute, cancel)
		start := time.Now()
		if err := lease.Run(ctx, n, rarelyPollingJob, failIfCalled(t)); !errors.Is(err, context.Canceled) {
			t.Errorf("%v, want context.Canceled", err)
		}
		if d := time.Since(start); d != time.Minute {
			t.Errorf("gave up after %v", d)
		}
		n.assertSubscriptions(t, "begin x", "end x")
	})
}
