package jobrecord

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

func reload(t *testing.T, r *Record) *Record {
	t.Helper()
	data, err := r.Encode(nil)
	if err == nil {
		r, err = Decode(data)
	}
	if err != nil || len(data) > lease.MaxDataLen {
		t.Fatalf("%d bytes, %v", len(data), err)
	}
	r.Reconcile(func(Range) lease.Schedule { return lease.Every(time.Hour) })
	return r
}

func fullHour(hour int) time.Time { return timeAtHour(hour).Truncate(time.Hour) }

func TestReconcile_NotesWhatAnEarlierReleaseHasRecorded(t *testing.T) {
	r := reload(t, &Record{Kind: KindCron})
	skip := func(from, through int) Result {
		return Result{Outcome: Skipped, ScheduledAt: fullHour(from), Through: fullHour(through), Times: through - from + 1}
	}
	r.Add(skip(1, 3))
	r.TakeUnfinished(fullHour(2), fullHour(2)) // a dismissal, which reading the skip again must not undo
	for _, step := range []struct {
		result Result
		want   string
	}{
		{skip(4, 5), "1-1 3-5 "},
		{Result{Outcome: Failed, ScheduledAt: fullHour(6), Token: 1}, "1-1 3-6 "},
		{Result{Outcome: Succeeded, ScheduledAt: fullHour(4), Manual: true, Token: 2}, "1-1 3-3 5-6 "},
		{Result{Outcome: Failed, ScheduledAt: timeAtHour(6), Manual: true, Token: 3}, "1-1 3-3 5-6 "}, // a trigger
	} {
		before := r.Clone()
		r.Add(step.result)
		r.Unfinished, r.Failing, r.noted = before.Unfinished, before.Failing, before.noted
		r = reload(t, r)
		got := ""
		for _, g := range r.Unfinished {
			got += fmt.Sprintf("%d-%d ", g.From.Hour(), g.From.Hour()+g.Times-1)
		}
		if got != step.want {
			t.Errorf("after %+v: got %q, want %q", step.result, got, step.want)
		}
	}
}

func TestFailing_OutlastsAnOlderSuccessAndAPause(t *testing.T) {
	r := reload(t, &Record{Kind: KindCron})
	r.Add(Result{Outcome: Failed, ScheduledAt: fullHour(2), Token: 1})
	r.Add(Result{Outcome: Succeeded, ScheduledAt: fullHour(1), Manual: true, Token: 2})
	r.Add(Result{Outcome: Skipped, ScheduledAt: fullHour(3), Through: fullHour(3), Times: 1})
	if state := deriveStatus("job", reload(t, r), nil, fullHour(3)).State; state != StateFailed {
		t.Errorf("the job is %s", state)
	}
}

func TestStored_HasRoomToParkTheLargestCheckpoint(t *testing.T) {
	data := bytes.Repeat([]byte("x"), MaxCheckpoint)
	r := reload(t, &Record{Kind: KindCron, Checkpoint: data, Parked: []Parked{{ScheduledAt: fullHour(1), Data: data}}})
	if !bytes.Equal(r.Parked[0].Data, data) {
		t.Errorf("%d bytes are parked", len(r.Parked[0].Data))
	}
}
