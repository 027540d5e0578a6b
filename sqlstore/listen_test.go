package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// fakeListener is a Listener whose connections and notifications the test controls.
type fakeListener struct {
	mu                 sync.Mutex
	callTimes          []time.Time
	channel            string
	notify             func(string) // nil while no connection is listening
	connectErr         error        // if set, listen returns this error instead of connecting
	breakConnection    chan error
	closeDelay         time.Duration // how long closing a connection takes
	openConnections    int
	maxOpenConnections int // peak number of open connections
}

func (r *fakeListener) listen(ctx context.Context, channel string, notify func(string)) error {
	r.mu.Lock()
	r.callTimes, r.channel = append(r.callTimes, time.Now()), channel
	refuse, broken := r.connectErr, make(chan error, 1)
	if refuse == nil {
		r.notify, r.breakConnection = notify, broken
		r.openConnections++
		r.maxOpenConnections = max(r.maxOpenConnections, r.openConnections)
	}
	r.mu.Unlock()
	if refuse != nil {
		return refuse
	}
	notify("")
	defer func() {
		time.Sleep(r.closeDelay)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.notify = nil
		r.openConnections--
	}()
	select {
	case err := <-broken:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// announce sends a release notification, and reports whether a connection was listening.
func (r *fakeListener) announce(name string) bool {
	r.mu.Lock()
	notify := r.notify
	r.mu.Unlock()
	if notify != nil {
		notify(nameDigest(name))
	}
	return notify != nil
}

func (r *fakeListener) callCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.callTimes)
}

func newListeningStore(t *testing.T) (*fakeListener, *Store) {
	t.Helper()
	r := &fakeListener{}
	return r, new(fakeDB).newStore(t, Postgres, Config{Listen: r.listen})
}

// addWaiter registers a waiter for name. The returned function hinted reports whether the waiter was woken since the
// previous call of hinted.
func addWaiter(s *Store, name string) (hinted func() bool, stop func()) {
	hint, stop := s.Released(name)
	return func() bool {
		synctest.Wait()
		select {
		case <-hint:
			return true
		default:
			return false
		}
	}, stop
}

func TestListen_ConnectsOnlyWithWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := newListeningStore(t)
		time.Sleep(time.Hour)
		if r.callCount() != 0 {
			t.Error("the store listens without waiters")
		}
		for i := range 3 {
			_, stopA := addWaiter(s, "a")
			_, stopB := addWaiter(s, "b")
			synctest.Wait()
			if r.callCount() != i+1 || r.channel != "raftlease" {
				t.Errorf("%d connections, to channel %q, want %d in all", r.callCount(), r.channel, i+1)
			}
			stopA()
			stopA()
			time.Sleep(time.Hour)
			if !r.announce("b") {
				t.Error("the store stopped listening while a waiter remains")
			}
			stopB()
			synctest.Wait()
			if r.announce("b") {
				t.Error("the store still listens after the last waiter left")
			}
		}
	})
}

// A waiter that arrives while the last connection is closing waits for that to finish, so there is never a second
// connection.
func TestListen_OneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := newListeningStore(t)
		r.closeDelay = time.Second
		for range 3 {
			_, stop := addWaiter(s, "a")
			time.Sleep(2 * time.Second)
			stop()
			hinted, stop := addWaiter(s, "a")
			if hinted() {
				t.Error("a closing connection woke the waiter")
			}
			time.Sleep(2 * time.Second)
			if !hinted() {
				t.Error("the waiter was not woken when listening resumed")
			}
			stop()
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if r.maxOpenConnections != 1 || r.openConnections != 0 {
			t.Errorf("%d connections at once and %d in the end, want 1 and none", r.maxOpenConnections, r.openConnections)
		}
	})
}

// A release wakes one waiter of this process. If that waiter leaves without using the wake-up, the next waiter is
// woken.
func TestListen_WakesOneWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := newListeningStore(t)
		first, stopFirst := addWaiter(s, "a")
		second, stopSecond := addWaiter(s, "a")
		other, stopOther := addWaiter(s, "b")
		defer stopOther()
		if !first() || !second() || !other() {
			t.Error("not all waiters were woken when listening began")
		}
		r.announce("a")
		if !first() || second() || other() {
			t.Error("want only the first waiter for the name to be woken")
		}
		r.announce("a")
		stopFirst()
		if !second() {
			t.Error("a hint that the first one did not use was not passed on")
		}
		r.announce("unwanted")
		stopSecond()
		if other() {
			t.Error("a waiter was woken for another name")
		}
		late, stopLate := addWaiter(s, "a")
		defer stopLate()
		if !late() {
			t.Error("a late waiter was not woken, although it may have missed a release")
		}
	})
}

// Without a connection that listens, a Store still wakes its own waiters, one per release.
func TestRelease_WakesALocalWaiter(t *testing.T) {
	refused := func(context.Context, string, func(string)) error { return errors.New("connection refused") }
	for _, config := range []Config{{}, {Listen: refused}} {
		synctest.Test(t, func(t *testing.T) {
			db := &fakeDB{reply: func(context.Context, string, []driver.NamedValue) response { return oneRowOf(int64(7)) }}
			s := db.newStore(t, Postgres, config)
			defer s.Close()
			first, stopFirst := addWaiter(s, grantA.Name)
			second, stopSecond := addWaiter(s, grantA.Name)
			defer stopSecond()
			if config.Listen == nil && (!first() || !second()) {
				t.Error("a new waiter was not woken, although it may have missed a release")
			}
			if err := s.Release(bg, grantA); err != nil {
				t.Fatal(err)
			}
			if !first() || second() {
				t.Error("want only the first waiter to be woken")
			}
			stopFirst()
			if !second() {
				t.Error("the first waiter may have taken another name, but the second was not woken")
			}
		})
	}
}

// A working connection wakes a waiter once for each release. If it has died without an error, the Store wakes the waiter.
func TestRelease_WakesAWaiterWhenTheConnectionIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeListener{}
		db := &fakeDB{reply: func(context.Context, string, []driver.NamedValue) response { return oneRowOf(int64(7)) }}
		s := db.newStore(t, Postgres, Config{Listen: r.listen})
		defer s.Close()
		hinted, stop := addWaiter(s, grantA.Name)
		defer stop()
		hinted()
		for i, step := range []struct{ announced, atOnce, afterTimeout bool }{
			{announced: true},
			{afterTimeout: true},
			{atOnce: true},
			{atOnce: true, announced: true},
			{announced: true},
		} {
			if err := s.Release(bg, grantA); err != nil {
				t.Fatal(err)
			}
			if got := hinted(); got != step.atOnce {
				t.Errorf("release %d: woken at once: %v", i, got)
			}
			if step.announced {
				r.announce(grantA.Name)
				hinted()
			}
			time.Sleep(notificationTimeout)
			if got := hinted(); got != step.afterTimeout {
				t.Errorf("release %d: woken after the timeout: %v", i, got)
			}
		}
	})
}

// Each lasting failure is logged once, also if no waiter stays for long. The restart of a database is not logged.
func TestListen_LogsALastingFailure(t *testing.T) {
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	synctest.Test(t, func(t *testing.T) {
		r, s := newListeningStore(t)
		defer s.Close()
		waitFor := func(d time.Duration, connectErr error) {
			r.connectErr = connectErr
			for range d / (5 * time.Second) {
				_, stop := addWaiter(s, "a")
				time.Sleep(5 * time.Second)
				stop()
				synctest.Wait()
			}
		}
		for _, c := range []struct {
			lasts time.Duration
			lines int
		}{{55 * time.Second, 0}, {55 * time.Second, 0}, {time.Hour, 1}, {2 * time.Minute, 1}} {
			log.Reset()
			waitFor(c.lasts, errors.New("password authentication failed"))
			waitFor(time.Minute, nil)
			if strings.Count(log.String(), "\n") != c.lines || strings.Count(log.String(), "password") != c.lines {
				t.Errorf("a failure of %v: want %d lines with its cause, got: %s", c.lasts, c.lines, &log)
			}
		}
		log.Reset()
		for range 2 {
			waitFor(5*time.Second, errors.New("connection refused"))
			time.Sleep(24 * time.Hour)
		}
		if log.Len() > 0 {
			t.Errorf("two short failures without a waiter in between were logged: %s", &log)
		}
	})
}

// A broken connection is reopened, and then all waiters are woken.
func TestListen_Reconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := newListeningStore(t)
		hinted, stop := addWaiter(s, "a")
		defer stop()
		hinted()
		r.mu.Lock()
		r.connectErr = errors.New("connection refused")
		r.mu.Unlock()
		r.breakConnection <- errors.New("connection reset")
		time.Sleep(time.Hour)
		if hinted() {
			t.Error("the waiter was woken without a connection")
		}
		calls := r.callCount()
		if calls < 900 || calls > 1801 {
			t.Errorf("%d tries in an hour, want one in 2 to 4 s", calls)
		}
		r.mu.Lock()
		r.connectErr = nil
		r.mu.Unlock()
		time.Sleep(10 * time.Second)
		if !hinted() {
			t.Error("the waiter was not woken after the reconnect")
		}
		stop()
	})
}

func TestListen_Config(t *testing.T) {
	r := &fakeListener{}
	for _, d := range []Dialect{SQLServer, SQLite, MySQL} {
		var invalid *lease.InvalidError
		if _, err := (Config{Listen: r.listen}).Open(new(sql.DB), d); !errors.As(err, &invalid) || invalid.Faults[0].Field != "Listen" {
			t.Errorf("%s: %v, want an InvalidError for Listen", d, err)
		}
	}
	without := new(fakeDB).newStore(t, Postgres, Config{})
	_, with := newListeningStore(t)
	if strings.Contains(without.statements.release, "pg_notify") || !strings.Contains(with.statements.release, "pg_notify('raftlease', ") {
		t.Errorf("want a notification exactly when Listen is set:\n%s\n%s", without.statements.release, with.statements.release)
	}
	long := strings.Repeat("s", 48) + "." + strings.Repeat("t", 48)
	if c := channelName(long); len(c) > maxChannelLen || c == channelName(long[1:]) {
		t.Errorf("channel %q", c)
	}
}

func TestListen_WakesEachNameOfADigest(t *testing.T) {
	const name = "job"
	twin := "0"
	for i := 0; nameDigest(twin) != nameDigest(name); i++ {
		twin = strconv.Itoa(i)
	}
	l := &new(fakeDB).newStore(t, Postgres, Config{}).listener
	var hints []<-chan struct{}
	var stops []func()
	for _, waited := range []string{name, twin, "other"} {
		hint, stop := l.add(waited)
		<-hint // every new waiter is woken once
		hints, stops = append(hints, hint), append(stops, stop)
	}
	l.handleNotification(bg, nameDigest(name))
	if got := [3]int{len(hints[0]), len(hints[1]), len(hints[2])}; got != [3]int{1, 1, 0} {
		t.Errorf("wake-ups %v, want one for each of the two names that share the digest", got)
	}
	for _, stop := range stops {
		stop()
	}
	if len(l.namesByDigest) > 0 {
		t.Errorf("without waiters, the listener keeps %v", l.namesByDigest)
	}
}
