package sqltest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/jobs/jobstatus"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// putData stores data under a grant of its own, and returns that grant.
func putData(t testing.TB, s *sqlstore.Store, name, data string) lease.Grant {
	t.Helper()
	g := acquire(t, s, name, "writer", time.Hour)
	must(t, s.Put(bg, g, []byte(data)))
	release(t, s, g)
	return g
}

// G1 and G2: a conditional write counts as a grant, and yields to everything that happens after its read.
func TestTryUpdate_ActsAsAGrant(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStoreWithConfig(t, sqlstore.Config{Limits: lease.Limits{MinTTL: 50 * time.Millisecond}})
		ttl := time.Hour
		check := func(what string, wantDone bool, wantData string, meanwhile func()) lease.Record {
			t.Helper()
			done, err := rowdata.For(s).TryUpdate(bg, "x", ttl, func(data []byte) ([]byte, error) {
				if meanwhile != nil {
					meanwhile()
				}
				return append(data, '+'), nil
			})
			must(t, err)
			r, err := jobstore.GetLease(bg, s, "x")
			must(t, err)
			if done != wantDone || string(r.Data) != wantData {
				t.Fatalf("%s: done is %v and the data %q, want %v and %q", what, done, r.Data, wantDone, wantData)
			}
			return r
		}
		check("no row", false, "", nil)
		g := putData(t, s, "x", "a")
		update := lease.Grant{Name: "x", Token: check("a released lease", true, "a+", nil).DataToken}
		checkTokenIncreased(t, update, g)
		check("a grant comes between", false, "a+", func() { g = acquire(t, s, "x", "other", time.Hour) })
		checkTokenIncreased(t, g, update)
		check("the holder writes and releases", false, "a+", func() {
			must(t, s.Put(bg, g, []byte("b")))
			release(t, s, g)
		})
		release(t, s, g)
		check("a grant without a put comes between", false, "a+", func() { release(t, s, acquire(t, s, "x", "other", time.Hour)) })
		check("an update comes between", false, "a++", func() { check("the inner update", true, "a++", nil) })
		ttl = 50 * time.Millisecond
		check("the TTL passes", false, "a++", func() {
			acquire(t, s, "timer", "other", ttl)
			d.awaitExpiry(t, "timer")
		})
	})
}

// Writers that take the companion lease, as earlier releases do, lose no change to optimistic ones.
func TestCommit_BothKindsOfWriterShareARecord(t *testing.T) {
	const writers, commits = 4, 10
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		s := d.newStore(t)
		ctx, cancel := context.WithTimeout(bg, 4*waitTimeout)
		defer cancel()
		errs := make([]error, writers)
		var all sync.WaitGroup
		for i := range writers {
			w := jobstore.Writer{Store: s, Name: "job", TTL: time.Minute, Optimistic: i%2 == 0}
			commit := func() error {
				_, err := w.Commit(ctx, func(r *jobrecord.Record) error {
					r.Kind = jobstatus.KindCron
					r.Counts.Succeeded++
					return nil
				})
				return err
			}
			all.Go(func() {
				for range commits {
					errs[i] = errors.Join(errs[i], jobstore.AwaitOtherWriters(ctx, commit))
				}
			})
		}
		all.Wait()
		must(t, errors.Join(errs...))
		r, err := jobstore.Read(bg, s, "job")
		must(t, err)
		if r.Counts.Succeeded != writers*commits {
			t.Errorf("the record has %d of %d changes", r.Counts.Succeeded, writers*commits)
		}
	})
}

// A new holder that finds nothing to change must still keep its predecessor's write from arriving afterwards.
func TestCommit_WithoutAChangeVoidsAnEarlierRead(t *testing.T) {
	s := openSQLite(t).newStore(t)
	w := jobstore.Writer{Store: s, Name: "job", TTL: time.Hour, Optimistic: true}
	define := func(r *jobrecord.Record) error {
		r.Kind = jobstatus.KindCron
		return nil
	}
	_, err := w.Commit(bg, define)
	must(t, err)
	superseded := false
	_, err = w.Commit(bg, func(r *jobrecord.Record) error {
		if superseded {
			return lease.ErrLost
		}
		r.Checkpoint, superseded = []byte("stale"), true
		_, err := w.Commit(bg, define)
		return err
	})
	if !errors.Is(err, lease.ErrLost) {
		t.Errorf("error %v, want that of the change's second call", err)
	}
}

func TestLister_TransfersOnlyChanges(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		lister := jobstore.Lister{Store: s}
		const a, b = "p/a" + jobrecord.Suffix, "p/b" + jobrecord.Suffix
		check := func(what, want string) map[string]rowdata.Row {
			t.Helper()
			records, err := lister.Poll(bg, "p/", append(numbered(`"none",\`, 300), "p/a", "p/b"))
			must(t, err)
			if got := string(records[a].Data) + string(records[b].Data); got != want || len(records) != len(want) {
				t.Fatalf("%s: %d records with the data %q, want %q", what, len(records), got, want)
			}
			return records
		}
		check("an empty table", "")
		for name, data := range map[string]string{a: "a", b: "b", "p/a": "a mark", "q" + jobrecord.Suffix: "elsewhere"} {
			putData(t, s, name, data)
		}
		d.exec(t, "UPDATE "+d.table+" SET data_token = 2")
		before := check("the first list", "ab")
		putData(t, s, b, "c")
		if after := check("a change", "ac"); &after[a].Data[0] != &before[a].Data[0] {
			t.Error("the unchanged record was transferred again")
		}
		putData(t, s, b, "d")
		d.exec(t, "UPDATE "+d.table+" SET data_token = 1, updated = 1 WHERE name = '"+b+"'")
		check("a failover to an older version", "ad")
		putData(t, s, a, "")
		check("a deletion", "d")
	})
}

func TestLister_PollsFewJobsByName(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		names := numbered("job/", 16)
		for _, name := range append(names[2:], "JOB/0", "job/other") {
			putData(t, s, name+jobrecord.Suffix, name)
		}
		putData(t, s, names[1]+jobrecord.Suffix, "")
		records, err := (&jobstore.Lister{Store: s}).Poll(bg, "", names)
		must(t, err)
		for _, name := range names[2:] {
			if r := records[name+jobrecord.Suffix]; string(r.Data) != name || len(records) != len(names)-2 {
				t.Errorf("%s has the data %q, among %d records", name, r.Data, len(records))
			}
		}
	})
}

// A wrapper may rename leases or encrypt their data, so nothing may bypass it.
func TestRowData_IsNotOfferedByAWrapper(t *testing.T) {
	if rowdata.For(struct{ *sqlstore.Store }{openSQLite(t).newStore(t)}) != nil {
		t.Error("a type that embeds a Store has its Table")
	}
}
