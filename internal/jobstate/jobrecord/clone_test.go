package jobrecord

import (
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// The golden record sets every field, so a new field that Clone forgets fails this test.
func TestClone_SharesOnlyRecent(t *testing.T) {
	data, err := os.ReadFile("testdata/record-backfilled.json")
	if err != nil {
		t.Fatal(err)
	}
	r, err := Decode(data)
	if err != nil {
		t.Fatal(err)
	}
	c := r.Clone()
	if !reflect.DeepEqual(c, r) {
		t.Fatalf("the clone is %+v, want %+v", c, r)
	}
	checkNotShared(t, "Record", reflect.ValueOf(r), reflect.ValueOf(c))
}

func TestClone_AddLeavesTheOriginal(t *testing.T) {
	skipped := func(hour int) Result {
		return Result{Outcome: jobstatus.OutcomeSkipped, ScheduledAt: timeAtHour(hour), Through: timeAtHour(hour), Times: 1}
	}
	for _, added := range []Result{skipped(2), {Outcome: jobstatus.OutcomeSucceeded}} {
		r := &Record{Recent: append(make([]Result, 0, MaxRecent), skipped(1))}
		r.Clone().Add(added)
		if r.Recent[0] != skipped(1) {
			t.Errorf("adding a result that %s to a clone changed the original's to %+v", added.Outcome, r.Recent[0])
		}
	}
}

func checkNotShared(t *testing.T, path string, a, b reflect.Value) {
	switch kind := a.Kind(); {
	case a.Type() == reflect.TypeFor[time.Time]() || path == "Record.Recent" || path == "Record.Parked[0].Data":
	case kind == reflect.Struct:
		for i := range a.NumField() {
			checkNotShared(t, path+"."+a.Type().Field(i).Name, a.Field(i), b.Field(i))
		}
	case kind != reflect.Pointer && kind != reflect.Slice && kind != reflect.Map:
	case a.Pointer() == b.Pointer():
		t.Errorf("%s is shared with the clone, or the golden record does not set it", path)
	case kind == reflect.Pointer:
		checkNotShared(t, path, a.Elem(), b.Elem())
	case kind == reflect.Slice:
		checkNotShared(t, path+"[0]", a.Index(0), b.Index(0))
	}
}
