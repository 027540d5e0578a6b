package jobs

import (
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no time zones

	"github.com/raftlease/raftlease/lease"
)

func TestMemoize_GivesTheTimesOfItsSchedule(t *testing.T) {
	plain := parseSchedule("CRON_TZ=Europe/Berlin 10,30 1-3 * * *", nil, new(lease.Faults)).next
	memoized := memoize(plain)
	for _, night := range []time.Time{time.Date(2027, 3, 27, 23, 0, 0, 0, time.UTC), time.Date(2027, 10, 30, 23, 0, 0, 0, time.UTC)} {
		for i := range 500 {
			after := night.Add(time.Duration(i/10+i*i%7)*5*time.Minute - time.Duration(i%2))
			if got, want := memoized(after), plain(after); !got.Equal(want) {
				t.Fatalf("after %v: got %v, want %v", after, got, want)
			}
		}
	}
}
