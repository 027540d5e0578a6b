package memstore

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/lease"
)

// Config configures a [Store]. The zero value is the default configuration.
type Config struct {
	// Limits is the range of allowed TTLs. The zero value allows 1 s to 24 h.
	Limits lease.Limits

	// Holder is the clock that measures the deadlines of grants. It exists for this module's tests; leave
	// it nil.
	Holder clock.Holder
}

// Validate returns a [*lease.InvalidError] that lists every invalid field of c, or nil.
func (c Config) Validate() error {
	var f lease.Faults
	f.Limits(c.Limits)
	return f.Err()
}

// Store is an in-memory [lease.FullStore]. It is safe for concurrent use. It runs no background
// goroutine; a single timer expires leases.
type Store struct {
	limits      lease.Limits
	holderClock clock.Holder
	now         clock.Granter
	done        chan struct{} // closed by Close

	mu           sync.Mutex
	closed       bool
	lastToken    uint64 // the last token issued; at one token per microsecond, reaching 2^53 takes 285 years
	records      map[string]*record
	nextDeadline time.Duration // no grant ends before this time, measured by Store.now
	timer        *time.Timer   // nil before the first grant
	timerFiresAt time.Duration // when timer fires, measured by Store.now
	history      history
}

// record is the state of a name that is held or has data. Its name, owner and data are copies, because a caller may
// reuse its memory, as some web frameworks do after a request.
type record struct {
	name      string
	owner     string // "" when free
	token     uint64
	ttl       time.Duration
	deadline  time.Duration // measured by Store.now
	data      []byte        // never modified in place
	dataToken uint64
	index     uint64    // index of the change that last granted, extended or freed the lease
	queue     []*waiter // in order of arrival; empty when free
}

// New returns an empty Store with the default configuration.
func New() *Store {
	return open(Config{}, clock.Monotonic())
}

// Open returns an empty Store configured by c. If c is invalid, it returns a [*lease.InvalidError].
func Open(c Config) (*Store, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	return open(c, clock.Monotonic()), nil
}

func open(c Config, now clock.Granter) *Store {
	s := &Store{
		limits:       c.Limits.WithDefaults(),
		holderClock:  c.Holder,
		now:          now,
		done:         make(chan struct{}),
		records:      map[string]*record{},
		nextDeadline: noDeadline,
		timerFiresAt: noDeadline,
		history:      newHistory(),
	}
	if s.holderClock == nil {
		s.holderClock = clock.System()
		// In a bubble, the store expires its leases in virtual time alone, so its grants need no other clock. With the
		// system clock, a test that takes longer than a TTL in real time would lose its lease.
		if clock.Bubble() != "" {
			s.holderClock = clock.VirtualTime{}
		}
	}
	return s
}

// Close makes pending and later calls return [lease.ErrClosed]. Existing grants stay valid until
// their deadlines, which is safe because a closed store grants nothing. Close is idempotent and
// always returns nil.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.closed = true
		close(s.done)
		if s.timer != nil {
			s.timer.Stop()
		}
	}
	return nil
}

// Guarantee returns [lease.Exclusive].
func (s *Store) Guarantee() lease.Guarantee { return lease.Exclusive }

// beginCall locks s, expires the grants that are due, and returns the time of the call. After an error, s is not
// locked.
func (s *Store) beginCall(ctx context.Context) (time.Duration, error) {
	s.mu.Lock()
	switch {
	case s.closed:
		s.mu.Unlock()
		return 0, lease.ErrClosed
	case ctx.Err() != nil:
		s.mu.Unlock()
		return 0, contextError(ctx)
	}
	now := s.now()
	s.expireDueGrants(now)
	return now, nil
}

// endCall sets the timer and unlocks s. It follows every successful beginCall.
func (s *Store) endCall(now time.Duration) {
	s.armTimer(now)
	s.mu.Unlock()
}

// contextError returns the error of a call that was not executed because ctx ended first.
func contextError(ctx context.Context) error {
	return fmt.Errorf("%w: %w", lease.ErrUnavailable, context.Cause(ctx))
}

// toRecord returns the public form of r at the time now. It shares r's data.
func (r *record) toRecord(now time.Duration) lease.Record {
	out := lease.Record{
		Name: r.name, Owner: r.owner, Token: r.token, TTL: r.ttl,
		Data: r.data, DataToken: r.dataToken, Index: r.index,
	}
	if r.owner != "" {
		out.Remaining = r.deadline - now
	}
	return out
}
