package sqlstore

import (
	"context"
	"database/sql/driver"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// scriptedDB returns a fakeDB that answers statements with the given responses, in order. The test fails unless exactly
// one statement is sent for each response.
func scriptedDB(t testing.TB, responses ...func(text string, args []driver.NamedValue) response) *fakeDB {
	t.Cleanup(func() {
		if len(responses) != 0 {
			t.Errorf("%d statements were not sent", len(responses))
		}
	})
	return &fakeDB{reply: func(_ context.Context, text string, args []driver.NamedValue) response {
		if len(responses) == 0 {
			t.Errorf("unexpected statement: %s", text)
			return response{err: errors.New("unexpected statement")}
		}
		next := responses[0]
		responses = responses[1:]
		return next(text, args)
	}}
}

func respond(a response) func(string, []driver.NamedValue) response {
	return func(string, []driver.NamedValue) response { return a }
}

// Rule 6, case 3, G4: the holder's deadline counts from just before the successful attempt was sent. Neither a late
// response nor earlier failed attempts change that.
func TestStore_EachAttemptHasItsOwnSendTime(t *testing.T) {
	const ttl, slow, late = time.Minute, time.Hour, 13 * time.Second
	clock := new(manualClock)
	refused := func(string, []driver.NamedValue) response {
		clock.advance(slow)
		return response{err: sqlState("40P01")}
	}
	granted := func(string, []driver.NamedValue) response {
		clock.advance(late)
		return oneRowOf(int64(7))
	}
	look := func(string, []driver.NamedValue) response {
		clock.advance(slow)
		return freeRow(6)
	}
	check := func(t *testing.T, g lease.Grant, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if got, want := g.Remaining(), lease.Shorter(ttl)-late; got != want {
			t.Errorf("%v remain of %v, want %v", got, ttl, want)
		}
	}
	t.Run("acquire", func(t *testing.T) {
		s := scriptedDB(t, look, refused, refused, granted).newStore(t, Postgres, Config{Holder: clock})
		g, err := s.Acquire(bg, "job", "a", ttl)
		check(t, g, err)
	})
	t.Run("renew", func(t *testing.T) {
		s := scriptedDB(t, refused, refused, granted).newStore(t, Postgres, Config{Holder: clock})
		g, err := s.Renew(bg, grantA, ttl)
		check(t, g, err)
	})
}

// An acquire is conditional on the token that it last read, so that a late execution of its statement changes nothing.
// If the row has changed, the acquire reads it again.
func TestStore_AcquireNamesTheTokenItSaw(t *testing.T) {
	var seen []int64
	acquire := func(a response) func(string, []driver.NamedValue) response {
		return func(_ string, args []driver.NamedValue) response {
			seen = append(seen, args[2].Value.(int64))
			return a
		}
	}
	s := scriptedDB(t, respond(freeRow(6)), acquire(noRows), respond(freeRow(8)), acquire(oneRowOf(int64(9)))).newStore(t, Postgres, Config{})
	g, err := s.Acquire(bg, "job", "a", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if want := []int64{6, 8}; g.Token != 9 || !slices.Equal(seen, want) {
		t.Errorf("token %d after having seen %v, want 9 after %v", g.Token, seen, want)
	}
}

// A refusal costs one statement and locks nothing.
func TestStore_RefusalOnlyReads(t *testing.T) {
	f := scriptedDB(t, func(text string, _ []driver.NamedValue) response {
		if text != statementsOf(t, Postgres, Config{}).read {
			t.Errorf("the statement is %s", text)
		}
		return heldRow("b", 7)
	})
	_, err := f.newStore(t, Postgres, Config{}).Acquire(bg, "job", "a", time.Minute)
	var held *lease.HeldError
	if !errors.As(err, &held) {
		t.Fatalf("error %v, want a *lease.HeldError", err)
	}
	if want := (lease.HeldError{Name: "job", Owner: "b", Token: 7, Remaining: time.Minute}); *held != want {
		t.Errorf("%+v, want %+v", *held, want)
	}
}

// The database's clock is set back between two statements. The grant that could not be renewed is live again, so the
// renewal is retried.
func TestStore_ClockSetBackDuringRenew(t *testing.T) {
	s := scriptedDB(t, respond(noRows), respond(heldRow("a", 7)), respond(oneRowOf(int64(7)))).newStore(t, Postgres, Config{})
	if _, err := s.Renew(bg, grantA, time.Minute); err != nil {
		t.Error(err)
	}
}

// The first acquire of a name is a single INSERT. While a coarse clock stands still, it retries with the same
// precondition.
func TestStore_FirstAcquireWaitsForTheClock(t *testing.T) {
	insert := func(a response) func(string, []driver.NamedValue) response {
		return func(text string, args []driver.NamedValue) response {
			if text != statementsOf(t, Postgres, Config{}).first || args[2].Value != int64(5001) {
				t.Errorf("smallest token %v in %s", args[2].Value, text)
			}
			return a
		}
	}
	s := scriptedDB(t, respond(missingRow(5000)), insert(noRows), respond(missingRow(20625)), insert(oneRowOf(int64(20625)))).newStore(t, Postgres, Config{})
	if g, err := s.Acquire(bg, "job", "a", time.Minute); g.Token != 20625 || err != nil {
		t.Errorf("token %d, error %v", g.Token, err)
	}
}

// The database keeps a lease for at least its ttl, also if the clock reading at the grant lagged
// by a whole step and was rounded down by nearly a millisecond.
func TestStoredDuration(t *testing.T) {
	for _, ttl := range []time.Duration{time.Millisecond, 50 * time.Millisecond, time.Second, 1001 * time.Millisecond, time.Minute, 24 * time.Hour} {
		got := time.Duration(storedDurationMillis(ttl)) * time.Millisecond
		if least := got - time.Millisecond - MaxClockStep; least < ttl {
			t.Errorf("%v is kept for as little as %v", ttl, least)
		}
		if most := lease.Longer(ttl) + time.Millisecond + MaxClockStep; got > most {
			t.Errorf("%v is kept for %v, want at most %v", ttl, got, most)
		}
	}
}

func TestStore_AnErrorInAnOutageNamesItsOperationOnce(t *testing.T) {
	db := &fakeDB{onConnect: func() error { return errors.New("connection refused") }}
	for _, ctx := range []context.Context{bg, batching} {
		for operation, call := range callsWithAName(ctx, db.newStore(t, Postgres, Config{})) {
			if _, err := call("job"); !errors.Is(err, lease.ErrUnavailable) || strings.Count(err.Error(), operation) != 1 {
				t.Errorf("error %v, want lease.ErrUnavailable with %q once", err, operation)
			}
		}
	}
}
