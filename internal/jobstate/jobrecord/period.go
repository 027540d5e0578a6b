package jobrecord

import (
	"encoding/json"
	"slices"
	"time"
)

// Period is what the runs of a scheduled time or a trigger cover. End is that time.
type Period struct{ Start, End time.Time }

// MarshalJSON writes both bounds in Unix milliseconds, so that the periods of all tasks fit beside the largest checkpoints.
func (p Period) MarshalJSON() ([]byte, error) {
	return json.Marshal([2]int64{p.Start.UnixMilli(), p.End.UnixMilli()})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (p *Period) UnmarshalJSON(data []byte) error {
	var bounds [2]int64
	err := json.Unmarshal(data, &bounds)
	p.Start, p.End = time.UnixMilli(bounds[0]).UTC(), time.UnixMilli(bounds[1]).UTC()
	return err
}

// StoredPeriodStart returns the start of the period that ends at the given time, if it is among Periods.
func (r *Record) StoredPeriodStart(end time.Time) (time.Time, bool) {
	if i := slices.IndexFunc(r.Periods, func(p Period) bool { return p.End.Equal(end) }); i >= 0 {
		return r.Periods[i].Start, true
	}
	return time.Time{}, false
}
