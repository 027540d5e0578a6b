package jobrecord

import (
	"bytes"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/jobs/jobstatus"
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
	return r
}

func TestStored_HasRoomToParkTheLargestCheckpoint(t *testing.T) {
	data := bytes.Repeat([]byte("x"), MaxCheckpoint)
	r := reload(t, &Record{Kind: jobstatus.KindCron, Checkpoint: data, Parked: []Parked{{ScheduledAt: timeAtHour(1), Data: data}}})
	if !bytes.Equal(r.Parked[0].Data, data) {
		t.Errorf("%d bytes are parked", len(r.Parked[0].Data))
	}
}

func TestStored_HidesAnUnmarkedRestartFromEarlierReleases(t *testing.T) {
	at := timeAtHour(1)
	r := &Record{
		Kind: jobstatus.KindCron, LastFailure: &Result{ScheduledAt: at, Ended: at, Token: 1}, Unfinished: []Range{{From: at, Through: at, Times: 1}},
		Tasks: []Task{{Reason: Restart, ScheduledAt: at, Attempt: 1, At: at, Unmarked: true}},
	}
	if s := r.toStored(); s.Restart != 0 || s.Retry != nil || s.Waiting != nil || !slices.Equal(reload(t, r).Tasks, r.Tasks) {
		t.Errorf("stored as %+v", s)
	}
	for event, apply := range map[string]func(*stored){
		"run":       func(s *stored) { s.LastSuccess = &Result{ScheduledAt: at, Token: 2} },
		"dismissal": func(s *stored) { s.Unfinished = nil },
	} {
		s := r.toStored()
		s.Tasks = nil
		apply(s)
		if tasks := s.toRecord().Tasks; len(tasks) > 0 {
			t.Errorf("%+v outlasts a %s on an earlier release", tasks, event)
		}
	}
}
