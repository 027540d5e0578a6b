package sqltest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

func export(t testing.TB, s *sqlstore.Store) sqlstore.Contents {
	t.Helper()
	c, err := s.Export(bg)
	must(t, err)
	return c
}

// sampleContents returns the contents of a store with the small tokens of a Raft cluster.
func sampleContents() sqlstore.Contents {
	return sqlstore.Contents{NextToken: 100, Records: []lease.Record{
		{Name: "Job", Data: bytes.Repeat([]byte{0, 0xff, '\'', '?'}, lease.MaxDataLen/4), DataToken: 7},
		{Name: "job", Data: []byte("row 7"), DataToken: 7},
		{Name: "zürich/🌙", Data: []byte{0}, DataToken: 99},
	}}
}

func wantErrorText(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("error %v, want one with %q", err, text)
	}
}

func (d database) wantNoData(t testing.TB) {
	t.Helper()
	if n := d.queryCount(t, "SELECT count(*) FROM "+d.table+" WHERE data_token > 0"); n != 0 {
		t.Errorf("%d rows have data after a failed import", n)
	}
}

// An import keeps all data and no grant, waits for the old grants (G3), and raises the tokens of all names (G2).
func TestImport_ContinuesAnotherStore(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		const ttl = 50 * time.Millisecond
		s := d.newStore(t)
		release(t, s, acquire(t, s, "job", "a", time.Minute)) // a free row without data is no obstacle
		from := sampleContents()
		from.NextToken = export(t, s).NextToken + 200_000 // ahead of the clock by more than the wait
		from.Records = append(from.Records, lease.Record{Name: "held", Owner: "a", Token: 8, TTL: ttl})
		if err := s.Import(bg, from, ttl-1); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("a wait below a TTL: error %v, want lease.ErrInvalid", err)
		}
		wantErrorText(t, s.Import(bg, from, math.MaxInt64), "at most 10 years")
		must(t, s.Import(bg, from, ttl))
		if got, want := export(t, s).Records, sampleContents().Records; !reflect.DeepEqual(got, want) {
			t.Errorf("the table has %.300v, want %.300v", fmt.Sprint(got), fmt.Sprint(want))
		}
		for _, name := range []string{"without a row", "held", "job", "Job"} {
			checkTokenIncreased(t, acquire(t, s, name, "b", time.Minute), lease.Grant{Token: from.NextToken - 1})
		}
	})
}

// The table gets no data before the wait has ended, and none at all if the wait is interrupted.
func TestImport_WaitsBeforeItWrites(t *testing.T) {
	d := openSQLite(t)
	s := d.unmigratedStore(t)
	const wait = 300 * time.Millisecond
	ctx, cancel := context.WithCancel(bg)
	defer time.AfterFunc(wait, cancel).Stop()
	d.newStore(t)
	if err := s.Import(ctx, sampleContents(), time.Hour); err == nil || ctx.Err() == nil {
		t.Errorf("error %v, want one after the cancellation", err)
	}
	d.wantNoData(t)
	began := time.Now()
	must(t, s.Import(bg, sampleContents(), wait))
	if first := d.queryCount(t, "SELECT min(updated) FROM "+d.table); first < began.Add(wait).UnixMilli() {
		t.Errorf("a row was written %d ms after the start, want at least %v", first-began.UnixMilli(), wait)
	}
}

func TestImport_Refusals(t *testing.T) {
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		s := d.newStore(t)
		ahead := sampleContents()
		ahead.NextToken = export(t, s).NextToken + uint64((2 * time.Hour).Microseconds())
		wantErrorText(t, s.Import(bg, ahead, time.Hour), "tokens would fall")
		g := acquire(t, s, "other", "a", time.Hour)
		wantErrorText(t, s.Import(bg, sampleContents(), time.Hour), `in use, because lease "other"`)
		d.wantNoData(t)
		must(t, s.Put(bg, g, []byte("x")))
		release(t, s, g)
		wantErrorText(t, s.Import(bg, sampleContents(), time.Hour), `has data, such as that of lease "other"`)
	})
}

// A service that holds its leases only briefly uses the table too.
func TestImport_NoticesAGrantDuringTheWait(t *testing.T) {
	d := openSQLite(t)
	s := d.newStore(t)
	release(t, s, acquire(t, s, "other", "a", time.Minute))
	done := make(chan error, 1)
	go func() { done <- s.Import(bg, sampleContents(), 2*time.Second) }()
	eventually(t, "the end of the import", func() bool {
		d.exec(t, "UPDATE "+d.table+" SET token = token + 1") // a grant and its release
		return len(done) > 0
	})
	wantErrorText(t, <-done, "in use")
	d.wantNoData(t)
}

func TestImport_IsAllOrNothing(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		d.exec(t, "CREATE UNIQUE INDEX "+d.table+"_once ON "+d.table+" (data_token)") // rejects the second row
		if err := s.Import(bg, sampleContents(), time.Millisecond); err == nil || errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("error %v, want a definite failure", err)
		}
		d.wantNoData(t)
	})
}

// G2: NextToken covers deleted rows, and rows without data whose token is ahead of the clock.
func TestExport_CoversAllTokens(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStore(t)
		g := acquire(t, s, "job", "a", time.Hour)
		if got := export(t, s).Records; len(got) != 1 || got[0].Token != g.Token || got[0].TTL != time.Hour {
			t.Errorf("records %+v, want the grant %+v", got, g)
		}
		d.exec(t, "DELETE FROM "+d.table)
		checkTokenIncreased(t, lease.Grant{Token: export(t, s).NextToken}, g)
		release(t, s, acquire(t, s, "job", "a", time.Hour))
		g.Token += uint64(time.Hour.Microseconds())
		d.exec(t, "UPDATE "+d.table+" SET token = "+formatInt(int64(g.Token)))
		checkTokenIncreased(t, lease.Grant{Token: export(t, s).NextToken}, g)
	})
}

// A writer stores each number under the first name and then under the last. No moment has a larger number under the
// last name.
func TestExport_IsConsistent(t *testing.T) {
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		s := d.newStore(t)
		from := sqlstore.Contents{NextToken: 2}
		for i := range 200 {
			from.Records = append(from.Records, lease.Record{Name: fmt.Sprintf("%03d", i), Data: fmt.Appendf(nil, "%01000d", 0), DataToken: 1})
		}
		must(t, s.Import(bg, from, time.Millisecond))
		grants := []lease.Grant{acquire(t, s, "000", "a", time.Hour), acquire(t, s, "199", "a", time.Hour)}
		ctx, stop := context.WithCancel(bg)
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		writer.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if err := s.Put(bg, grants[i%2], []byte(strconv.Itoa(i/2))); err != nil {
					t.Error(err)
					return
				}
			}
		})
		for range 20 {
			records := export(t, s).Records
			first, _ := strconv.Atoi(string(records[0].Data))
			last, _ := strconv.Atoi(string(records[199].Data))
			if first != last && first != last+1 {
				t.Fatalf("the first name has %d, and the last has %d", first, last)
			}
		}
	})
}

func TestExport_OmitsUncommittedData(t *testing.T) {
	d := openMariaDBWith(t, "&tx_isolation=%27READ-UNCOMMITTED%27")
	s := d.newStore(t)
	must(t, s.Import(bg, sampleContents(), time.Millisecond))
	_, err := d.begin(t).ExecContext(bg, "DELETE FROM "+d.table)
	must(t, err)
	if got := export(t, s).Records; len(got) != len(sampleContents().Records) {
		t.Errorf("%d records, want all", len(got))
	}
}

// The backup format cannot hold more data than a store accepts, so such a row must not be cut off silently.
func TestExport_RejectsAnOversizedRow(t *testing.T) {
	d := openSQLite(t)
	s := d.newStore(t)
	must(t, s.Import(bg, sampleContents(), time.Millisecond))
	d.exec(t, "UPDATE "+d.table+" SET data = zeroblob(65537) WHERE name = 'job'")
	_, err := s.Export(bg)
	wantErrorText(t, err, `lease "job"`)
}
