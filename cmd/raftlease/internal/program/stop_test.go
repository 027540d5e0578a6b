package program

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// fakeJob is a program that ignores SIGTERM. It records when it gets each signal.
type fakeJob struct {
	signalTimes map[os.Signal]time.Time
	killAt      time.Time // the latest time to which the kill timer was set
	exited      chan int
}

func (j *fakeJob) Signal(s os.Signal) error {
	j.signalTimes[s] = time.Now()
	if s == syscall.SIGKILL {
		j.exited <- 128 + 9
	}
	return nil
}

func (j *fakeJob) KillIn(d time.Duration) {
	if d > 0 {
		j.killAt = time.Now().Add(d)
	}
}

// failingRenewalStore is a store that stops responding to renewals at failFrom. It records the deadline of the last
// successful renewal.
type failingRenewalStore struct {
	lease.Store
	failFrom time.Time // zero for never
	deadline time.Time
}

func (s *failingRenewalStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	if !s.failFrom.IsZero() && time.Now().After(s.failFrom) {
		<-ctx.Done()
		return lease.Grant{}, lease.ErrUnknownOutcome
	}
	g, err := s.Store.Renew(ctx, g, ttl)
	if err == nil {
		s.deadline = time.Now().Add(ttl)
	}
	return g, err
}

// G4: after a loss, the program has time to stop, and gets SIGKILL before the deadline of its grant. The kill
// timer, which covers a frozen keeper, fires after that SIGKILL and also before the deadline.
func TestProgram_StopsBeforeTheDeadline(t *testing.T) {
	const ttl, lossAfter = 6 * time.Second, 7 * time.Second
	for _, reason := range []lease.Reason{lease.ReasonBroken, lease.ReasonExpired} {
		for _, grace := range []time.Duration{time.Second, time.Hour} {
			for _, guarded := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, grace %v, guarded %t", reason, grace, guarded), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						memory := memstore.New()
						defer memory.Close()
						backend := &failingRenewalStore{Store: memory}
						if reason == lease.ReasonExpired {
							backend.failFrom = time.Now().Add(lossAfter)
						} else {
							time.AfterFunc(lossAfter, func() { _, _ = memory.Break(t.Context(), "job") })
						}
						p := &Program{GracePeriod: grace, Margin: MarginFor(ttl, grace), UsesGuard: guarded}
						hold := lease.Job{Name: "job", TTL: ttl, Margin: p.Margin, Logger: slog.New(slog.DiscardHandler)}
						job := &fakeJob{signalTimes: map[os.Signal]time.Time{}, exited: make(chan int, 1)}
						err := lease.Run(t.Context(), backend, hold, func(ctx context.Context, g lease.Grant) error {
							_, err := p.waitForExit(ctx, g, job, job.exited)
							return err
						})
						if lost, ok := errors.AsType[*lease.LostError](err); !ok || lost.Reason != reason {
							t.Fatalf("got %v, want a lease that was lost because it was %s", err, reason)
						}
						term, kill := job.signalTimes[syscall.SIGTERM], job.signalTimes[syscall.SIGKILL]
						if d := kill.Sub(term); term.IsZero() || d < 500*time.Millisecond {
							t.Errorf("SIGKILL came %v after SIGTERM, want time to stop", d)
						}
						if !kill.Before(job.killAt) || !job.killAt.Before(backend.deadline) {
							t.Errorf("SIGKILL at %v, kill timer at %v, deadline at %v; want them in this order", kill, job.killAt, backend.deadline)
						}
					})
				})
			}
		}
	}
}

// stoppedClock is a holder's clock on which no time passes.
type stoppedClock struct{}

func (stoppedClock) Now() clock.Reading { return clock.Reading{} }

// G4, rule 33: whenever the keeper freezes, its kill timer fires before the lease expires, even if chrony slows it. At
// the normal rate, it does not fire while the grant is valid.
func TestProgram_KillTimerAllowsForSlew(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 15 * time.Second, 24 * time.Hour} {
		for _, grace := range []time.Duration{0, 2 * time.Second, ttl} {
			p := &Program{Margin: MarginFor(ttl, grace)}
			for left := ttl; left > p.Margin; left -= ttl / 20 {
				g := lease.AnchorOn(stoppedClock{}).Grant("job", "a", 1, left, 0).WithMargin(p.Margin)
				delay := p.killTimerDelay(g)
				if slowed := delay * 12 / 11; delay <= g.Remaining() || slowed > left-p.Margin/8 {
					t.Errorf("%v left with a margin of %v: the timer fires after %v, or %v if slowed", left, p.Margin, delay, slowed)
				}
			}
		}
	}
}

func TestMarginFor_EndlessGracePeriod(t *testing.T) {
	if got := MarginFor(30*time.Second, 999_999*time.Hour); got != 10*time.Second {
		t.Errorf("the margin is %v, want a third of the TTL", got)
	}
}
