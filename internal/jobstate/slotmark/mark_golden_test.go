package slotmark

import (
	"reflect"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/golden"
)

func TestGolden_Mark(t *testing.T) {
	at := func(day int) time.Time { return time.Date(2027, 1, day, 2, 3, 4, 5, time.UTC) }
	want := Mark{Latest: at(9), gaps: []gap{{time.Time{}, at(1)}, {at(3), at(9)}}}
	stored := golden.File(t, "mark.txt", want.Encode())
	if got := want.Encode(); string(got) != string(stored) {
		t.Errorf("this build writes %s, want %s", got, stored)
	}
	got, ok := ParseMark(stored)
	if !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("this build reads %+v, %v; want %+v", got, ok, want)
	}
}
