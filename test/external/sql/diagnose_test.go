package sqltest

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/sqlstore"
)

func TestStore_Diagnose(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		s, err := sqlstore.Config{Table: d.table, Timeout: time.Minute}.Open(d.DB, d.dialect)
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.Diagnose(bg)
		if err == nil || !strings.Contains(err.Error(), d.table) || got.Fits || got.Version == "" {
			t.Errorf("without a table: %+v, error %v, want the version and an error that names the table", got, err)
		}
		if err := s.Migrate(bg); err != nil {
			t.Fatal(err)
		}
		got, err = s.Diagnose(bg)
		if err != nil {
			t.Fatal(err)
		}
		if !got.Fits || got.Isolation == "" || got.Grant <= 0 || got.Renewal <= 0 {
			t.Errorf("%+v, want all fields set", got)
		}
		// The server runs on this machine, so any difference between the clocks must be within the measurement error.
		if off := got.ClockAhead.Abs(); got.ClockError <= 0 || off > got.ClockError+time.Millisecond {
			t.Errorf("clocks differ by %v, give or take %v, want a difference within the error", got.ClockAhead, got.ClockError)
		}
	})
}
