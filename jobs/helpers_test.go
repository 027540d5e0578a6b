package jobs_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func TestMain(m *testing.M) {
	nodetest.CollectGarbageLessOften()
	goleak.VerifyTestMain(m)
}

const day = 24 * time.Hour

// service is a set of replicas on one store, in virtual time that starts on 2000-01-01 at 00:00 UTC.
type service struct {
	t            *testing.T
	store        *memstore.Store
	withoutWatch bool        // the replicas see a store without Watch, like the SQL store
	config       jobs.Config // for the replicas that start from now on
	wrap         func(jobs.Store) jobs.Store
	clockSkew    time.Duration
	replicas     []*replica
	writeCount   atomic.Int64

	mu     sync.Mutex
	log    strings.Builder
	events []string
}

func withService(t *testing.T, f func(t *testing.T, s *service)) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{t: t, store: memstore.New()}
		defer s.store.Close()
		defer s.stopAll()
		f(t, s)
	})
}

// withAndWithoutWatch runs f twice: with a store that supports Watch, and with a store that the runners must poll.
func withAndWithoutWatch(t *testing.T, f func(t *testing.T, s *service)) {
	for _, polled := range []bool{false, true} {
		t.Run(fmt.Sprint("polled=", polled), func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.withoutWatch = polled
				f(t, s)
			})
		})
	}
}

// replica is a runner with its connection to the store.
type replica struct {
	jobs.Store
	service      *service
	name         string
	runner       *jobs.Runner
	disconnected atomic.Bool
	cancel       context.CancelFunc
	done         chan struct{}
	err          error
}

func (r *replica) write(f func() error) error {
	if r.disconnected.Load() {
		return lease.ErrUnavailable
	}
	r.service.writeCount.Add(1)
	return f()
}

func (r *replica) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (g lease.Grant, err error) {
	err = r.write(func() error {
		g, err = r.Store.Acquire(ctx, name, owner, ttl)
		return err
	})
	return g, err
}

func (r *replica) Renew(ctx context.Context, old lease.Grant, ttl time.Duration) (g lease.Grant, err error) {
	err = r.write(func() error {
		g, err = r.Store.Renew(ctx, old, ttl)
		return err
	})
	return g, err
}

func (r *replica) Release(ctx context.Context, g lease.Grant) error {
	return r.write(func() error { return r.Store.Release(ctx, g) })
}

func (r *replica) Put(ctx context.Context, g lease.Grant, data []byte) error {
	return r.write(func() error { return r.Store.Put(ctx, g, data) })
}

// stop shuts the replica down.
func (r *replica) stop() {
	r.cancel()
	<-r.done
}

// kill simulates a crash: it stops the replica and lets none of its further writes reach the store.
func (r *replica) kill() {
	r.disconnected.Store(true)
	r.stop()
}

// startReplicas starts n replicas, named r0, r1 and so on, each with the URL http://NAME.
func (s *service) startReplicas(n int, register func(r *jobs.Runner, replica string)) {
	for range n {
		r := &replica{Store: s.store, service: s, name: fmt.Sprint("r", len(s.replicas)), done: make(chan struct{})}
		if s.wrap != nil {
			r.Store = s.wrap(r.Store)
		}
		var store jobs.Store = r
		if !s.withoutWatch {
			store = struct {
				jobs.Store
				lease.Watcher
			}{r, s.store}
		}
		config, skew := s.config, s.clockSkew
		config.Replica, config.URL, config.Logger = r.name, "http://"+r.name, slog.New(slog.NewTextHandler(s, nil))
		r.runner = jobs.New(store, config)
		register(r.runner, r.name)
		var ctx context.Context
		ctx, r.cancel = context.WithCancel(jobrecord.WithClock(context.Background(), func() time.Time { return time.Now().Add(skew) }))
		s.replicas = append(s.replicas, r)
		go func() {
			defer close(r.done)
			r.err = r.runner.Run(ctx)
		}()
		synctest.Wait()
	}
	time.Sleep(time.Second)
}

func (s *service) stopAll() {
	for _, r := range s.replicas {
		r.stop()
	}
}

// holder returns the replica that runs the job.
func (s *service) holder(name string) *replica {
	s.t.Helper()
	current := s.status(name).Current
	if current == nil {
		s.t.Fatalf("job %q is not running", name)
	}
	return s.replicas[slices.IndexFunc(s.replicas, func(r *replica) bool { return r.name == current.Replica })]
}

func (s *service) status(name string) jobs.Status {
	s.t.Helper()
	status, err := jobs.Get(s.t.Context(), s.store, name)
	s.must(err)
	return status
}

func (s *service) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *service) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *service) wantLog(texts ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, text := range texts {
		if !strings.Contains(s.log.String(), text) {
			s.t.Errorf("the log lacks %q:\n%s", text, &s.log)
		}
	}
}

// wantLogLines checks how many lines of the log contain text.
func (s *service) wantLogLines(want int, text string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	got := 0
	for line := range strings.Lines(s.log.String()) {
		if strings.Contains(line, text) {
			got++
		}
	}
	if got != want {
		s.t.Errorf("got %d lines with %q, want %d:\n%s", got, text, want, &s.log)
	}
}

// wantNoWarnings checks that the log has no warning and no error.
func (s *service) wantNoWarnings() {
	s.t.Helper()
	s.wantLogLines(0, "level=WARN")
	s.wantLogLines(0, "level=ERROR")
}

func (s *service) recordEvent(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, fmt.Sprintf(format, args...))
}

// recordScheduledTime is a job function that records its scheduled time as an event.
func (s *service) recordScheduledTime(_ context.Context, run *jobs.Run) error {
	s.recordEvent("%s", run.ScheduledAt.Format("15:04"))
	return nil
}

// takeEvents returns the events that were recorded since the last call.
func (s *service) takeEvents() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	notes := s.events
	s.events = nil
	return notes
}

func (s *service) wantEvents(want ...string) {
	s.t.Helper()
	if got := s.takeEvents(); !slices.Equal(got, want) {
		s.t.Errorf("got %q, want %q", got, want)
	}
}

// wantStatus checks a job's state and its counts. want has the form "STATE {succeeded failed interrupted crashed
// skipped}".
func (s *service) wantStatus(name, want string) jobs.Status {
	s.t.Helper()
	status := s.status(name)
	n := status.Counts
	if got := fmt.Sprintf("%s {%d %d %d %d %d}", status.State, n.Succeeded, n.Failed, n.Interrupted, n.Crashed, n.Skipped); got != want {
		s.t.Errorf("job %q is %s, want %s", name, got, want)
	}
	return status
}

func runUntilCanceled(ctx context.Context, _ *jobs.Run) error {
	<-ctx.Done()
	return nil
}

// workFor returns a job function that takes d, unless its context ends first.
func workFor(d time.Duration) func(context.Context, *jobs.Run) error {
	return func(ctx context.Context, _ *jobs.Run) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sleepUntil sleeps until d after the start of virtual time.
func sleepUntil(d time.Duration) {
	time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).Add(d)))
}

// runInBackground starts r, and returns a function that stops it and waits for it.
func runInBackground(r *jobs.Runner) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = r.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}
