package owed

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/internal/base/renewal"
	"github.com/raftlease/raftlease/internal/testkit/golden"
	"github.com/raftlease/raftlease/lease"
)

// fakeStore responds once it has a majority. Every lease in it has the owner "holder" and the token 7.
type fakeStore struct {
	majority chan struct{}

	mu       sync.Mutex
	released []string
}

func (s *fakeStore) await(ctx context.Context) error {
	select {
	case <-s.majority:
		return nil
	case <-ctx.Done():
		return lease.ErrUnavailable
	}
}

func (s *fakeStore) Release(ctx context.Context, g lease.Grant) error {
	if err := s.await(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.released = append(s.released, fmt.Sprint(g.Name, " ", g.Token))
	return nil
}

func (s *fakeStore) Get(ctx context.Context, name string) (lease.Record, error) {
	return lease.Record{Name: name, Owner: "holder", Token: 7}, s.await(ctx)
}

func (s *fakeStore) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	return []lease.Record{{Name: prefix + "1", Owner: "other", Token: 6}, {Name: prefix + "2", Owner: "holder", Token: 7}}, s.await(ctx)
}

// withQueue calls f with a queue whose store has no majority, and a function that closes the store.
func withQueue(t *testing.T, f func(q *Queue, s *fakeStore, closeStore func())) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		s := &fakeStore{majority: make(chan struct{})}
		q := NewQueue(ctx, s)
		defer q.Wait()
		defer cancel()
		f(q, s, cancel)
	})
}

// restoreMajority returns the releases that the queue then makes.
func (s *fakeStore) restoreMajority() []string {
	close(s.majority)
	synctest.Wait()
	return slices.Sorted(slices.Values(s.released))
}

func grant(name, owner string, token uint64) lease.Grant {
	return lease.Grant{Name: name, Owner: owner, Token: token}
}

// Rule 48.
func TestQueue_OwesOnlyWhatIsGivenUp(t *testing.T) {
	withQueue(t, func(q *Queue, s *fakeStore, closeStore func()) {
		plain, unanswered := context.Background(), lease.ErrUnknownOutcome
		one, all := renewal.GiveUp(plain, "holder", 5), renewal.GiveUp(plain, "holder", 0)
		_ = q.AfterRelease(plain, grant("without a mark", "holder", 5), unanswered)
		_ = q.AfterRelease(one, grant("another owner", "fixed", 5), unanswered)
		_ = q.AfterRelease(one, grant("another token", "holder", 6), unanswered)
		_ = q.AfterRelease(one, grant("denied", "holder", 5), &lease.DeniedError{})
		_ = q.AfterRelease(one, grant("done", "holder", 5), nil)
		q.AfterAcquire(one, "holder", unanswered, "next tenure")
		q.AfterList(one, "next tenure/", unanswered)
		q.AfterList(plain, "without a mark/", unanswered)
		if one.Owed.Load() {
			t.Error("the mark says that a release is owed")
		}
		q.AfterAcquire(renewal.GiveUp(plain, "loser", 0), "loser", unanswered, "granted to another")

		_ = q.AfterRelease(one, grant("a", "holder", 5), unanswered)
		q.AfterAcquire(all, "holder", unanswered, "b", "c")
		q.AfterList(all, "d/", lease.ErrUnavailable)
		if got, want := s.restoreMajority(), []string{"a 5", "b 7", "c 7", "d/2 7"}; !slices.Equal(got, want) {
			t.Errorf("released %q, want %q", got, want)
		}
		closeStore()
		if left := q.Save(); left != nil {
			t.Errorf("the queue still owes %s", left)
		}
	})
}

func TestQueue_LimitsTheReleasesWithoutAToken(t *testing.T) {
	withQueue(t, func(q *Queue, s *fakeStore, _ func()) {
		ctx := renewal.GiveUp(context.Background(), "holder", 0)
		for i := range maxWithoutToken + 10 {
			q.AfterAcquire(ctx, "holder", lease.ErrUnavailable, fmt.Sprint("order/", i))
		}
		_ = q.AfterRelease(ctx, grant("held", "holder", 5), lease.ErrUnavailable)
		if got := s.restoreMajority(); len(got) != maxWithoutToken+1 || got[0] != "held 5" {
			t.Errorf("made %d releases, first %q; want %d and that of the known grant", len(got), got[0], maxWithoutToken)
		}
	})
}

func TestSave_KeepsTheKnownGrantsWithinItsLimit(t *testing.T) {
	withQueue(t, func(q *Queue, _ *fakeStore, closeStore func()) {
		escaped := strings.Repeat("<", 245) // six bytes each in JSON
		for i := range 1000 {
			q.add(release{Name: fmt.Sprint(escaped, i), Owner: escaped})
		}
		q.add(release{Name: "z", Owner: "holder", Token: 5})
		closeStore()
		stored := q.Save()
		var rec record
		if err := json.Unmarshal(stored, &rec); err != nil || rec.Releases[0].Name != "z" {
			t.Fatalf("the record starts with %.80s; error: %v", stored, err)
		}
		if len(stored) > maxRecordSize || len(stored) < maxRecordSize-4000 {
			t.Errorf("the record has %d bytes, want just under %d", len(stored), maxRecordSize)
		}
	})
}

func TestLoad_IgnoresWhatItCannotRead(t *testing.T) {
	withQueue(t, func(q *Queue, s *fakeStore, _ func()) {
		for _, text := range []string{"", "{", "[]", `{"version":2,"releases":[{"name":"later","owner":"o","token":5}]}`,
			`{"version":1,"releases":[{"name":"read","owner":"o","token":5}]}`} {
			q.Load([]byte(text))
		}
		if got := s.restoreMajority(); !slices.Equal(got, []string{"read 5"}) {
			t.Errorf("released %q", got)
		}
	})
}

func TestGolden_Record(t *testing.T) {
	golden.JSON(t, "record-1.json", record{recordVersion, []release{
		{Name: "name", IsPrefix: true, Owner: "owner", Token: 5, Outcome: lease.OutcomeInterrupted},
	}})
}
