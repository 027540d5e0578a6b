package jobrecord

import (
	"bytes"
	"testing"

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
	r := reload(t, &Record{Kind: KindCron, Checkpoint: data, Parked: []Parked{{ScheduledAt: timeAtHour(1), Data: data}}})
	if !bytes.Equal(r.Parked[0].Data, data) {
		t.Errorf("%d bytes are parked", len(r.Parked[0].Data))
	}
}
