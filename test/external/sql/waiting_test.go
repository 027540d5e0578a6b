package sqltest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// waiting is a store on whose name somebody waits by lease.Run, with polls so far
// apart that only a notification ends a test.
type waiting struct {
	*sqlstore.Store
	tries atomic.Int64
}

// Acquire implements lease.Store.
func (w *waiting) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	defer w.tries.Add(1) // after the answer
	return w.Store.Acquire(ctx, name, owner, ttl)
}

// tried waits until w has been answered n times.
func (w *waiting) tried(t testing.TB, n int64) {
	t.Helper()
	poll(t, fmt.Sprintf("%d tries", n), func() bool { return w.tries.Load() >= n })
}

const never = time.Hour

// waits runs an empty job on "job" when it is free; the result comes on the channel.
func (w *waiting) waits(ctx context.Context, pause time.Duration) <-chan error {
	done := make(chan error, 1)
	go func() {
		done <- lease.Run(ctx, w, lease.Job{Name: "job", TTL: time.Minute, Poll: pause}, func(context.Context, lease.Grant) error { return nil })
	}()
	return done
}

// ends waits for the end of what waits began.
func ends(t testing.TB, what string, done <-chan error) error {
	t.Helper()
	select {
	case err := <-done:
		return err
	case <-time.After(patience):
		t.Fatalf("%s: the waiter does not have the lease after %v", what, patience)
		return nil
	}
}

// onListener is a table, and a store on it of another process's that listens.
func onListener(t testing.TB, more string) (database, *waiting) {
	t.Helper()
	d := onPostgresWith(t, more)
	return d, d.waiting(t, listenBy(postgresDSN(t)))
}

func (d database) waiting(t testing.TB, listen func(context.Context, string, func(string)) error) *waiting {
	t.Helper()
	return &waiting{Store: d.on(t, d.again(t), sqlstore.Config{Listen: listen})}
}

// A release in one process wakes who waits in another, also where every statement
// goes the way that a pooler of transactions needs.
func TestWaiting_ReleaseWakesAnotherProcess(t *testing.T) {
	for name, more := range map[string]string{"": "", "pooled": " default_query_exec_mode=simple_protocol"} {
		t.Run(name, func(t *testing.T) {
			d, w := onListener(t, more)
			g := acquire(t, w, "job", "a", never)
			done := w.waits(bg, never)
			w.tried(t, 3) // a's, a refusal, and another when it listens
			releaseElsewhere(t, releaser{DSN: d.dsn, Table: d.table, Token: g.Token})
			if err := ends(t, "after a release", done); err != nil {
				t.Error(err)
			}
		})
	}
}

// releaser is a process that releases the lease "job" of owner "a".
type releaser struct {
	DSN, Table string
	Token      uint64
}

const releaserEnv = "RAFTLEASE_TEST_RELEASER"

func releaseElsewhere(t testing.TB, r releaser) {
	t.Helper()
	text, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), releaserEnv+"="+string(text))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// releaseJob is the whole of a process that releaseElsewhere started.
func releaseJob(text string) error {
	var r releaser
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return err
	}
	db, err := sqlOpen("pgx", r.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	s, err := sqlstore.Config{Table: r.Table, Listen: listenBy(r.DSN)}.Open(db, sqlstore.Postgres)
	if err != nil {
		return err
	}
	return s.Release(bg, lease.Grant{Name: "job", Owner: "a", Token: r.Token})
}

// The server ends the session that listens. It comes back, and what was released
// in between is found.
func TestWaiting_SessionIsKilled(t *testing.T) {
	d, w := onListener(t, "")
	g := acquire(t, w, "job", "a", never)
	done := w.waits(bg, never)
	w.tried(t, 3)
	d.do(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query = 'LISTEN \""+d.table+"\"'")
	w.tried(t, 4) // because it listens again
	if n := d.listeners(t); n != 1 {
		t.Errorf("%d sessions listen, want 1", n)
	}
	release(t, w, g)
	if err := ends(t, "after a release", done); err != nil {
		t.Error(err)
	}
}

// Without a session that listens, polling finds what was released: where it never
// came to be, and where it is lost for good.
func TestWaiting_PollingGoesOn(t *testing.T) {
	d := onPostgres(t)
	var lost atomic.Bool
	for name, listen := range map[string]func(context.Context, string, func(string)) error{
		"refused": func(context.Context, string, func(string)) error { return errors.New("no connection") },
		"lost": func(ctx context.Context, channel string, notify func(string)) error {
			if lost.Swap(true) {
				return errors.New("no connection")
			}
			ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
			defer cancel()
			return listenBy(d.dsn)(ctx, channel, notify)
		},
		"deaf": func(ctx context.Context, _ string, notify func(string)) error {
			notify("")
			<-ctx.Done()
			return ctx.Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := d.waiting(t, listen)
			g := acquire(t, w, "job", "a", never)
			done := w.waits(bg, 20*time.Millisecond)
			w.tried(t, 10)
			release(t, w, g)
			if err := ends(t, "after a release", done); err != nil {
				t.Error(err)
			}
		})
	}
}

// Nothing listens where nobody waits, and nothing is left when nobody waits any
// more, be it because of a grant or because the context ended.
func TestWaiting_OnlyWhileSomebodyWaits(t *testing.T) {
	d, w := onListener(t, "")
	before := goleak.IgnoreCurrent()
	nobody := func(what string) {
		t.Helper()
		poll(t, what+": an end of the listening", func() bool { return d.listeners(t) == 0 })
		if err := goleak.Find(before); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	if err := ends(t, "at once", w.waits(bg, never)); err != nil || w.tries.Load() != 1 {
		t.Errorf("a free lease: %v after %d tries, want 1", err, w.tries.Load())
	}
	nobody("a free lease")

	g := acquire(t, w, "job", "a", never)
	ctx, cancel := context.WithCancel(bg)
	first, second := w.waits(ctx, never), w.waits(bg, never)
	w.tried(t, 6) // each has been refused, and has had a hint
	if n := d.listeners(t); n != 1 {
		t.Errorf("%d sessions listen for two that wait, want 1", n)
	}
	cancel()
	if err := ends(t, "its context ended", first); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	release(t, w, g)
	if err := ends(t, "after a release", second); err != nil {
		t.Error(err)
	}
	nobody("all have done")
}

// Fifty that wait in five processes get the lease one after the other, and none is
// forgotten.
func TestWaiting_ManyWait(t *testing.T) {
	const processes, each = 5, 10
	d := onPostgres(t)
	var stores []*waiting
	for range processes {
		stores = append(stores, d.waiting(t, listenBy(d.dsn)))
	}
	g := acquire(t, stores[0].Store, "job", "a", never)
	var all []<-chan error
	for _, w := range stores {
		for range each {
			all = append(all, w.waits(bg, never))
		}
	}
	tries := func() (n int64) {
		for _, w := range stores {
			n += w.tries.Load()
		}
		return n
	}
	poll(t, "a first refusal of each", func() bool { return tries() >= processes*each })
	release(t, stores[0], g)
	for _, one := range all {
		if err := ends(t, "after all the releases", one); err != nil {
			t.Error(err)
		}
	}
	t.Logf("asked %d times", tries())
}
