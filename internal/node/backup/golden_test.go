package backup

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/test/golden"
)

func TestGolden_Header(t *testing.T) {
	want := Backup{
		Saved: time.Date(2027, 1, 2, 3, 4, 5, 6, time.UTC), Node: "a",
		Ancestry: membership.Ancestry{Clusters: []string{"origin", "cluster"}, Generation: 7},
	}
	want.State = state.New("cluster").Snapshot()
	golden.AllSet(t, want)
	var written bytes.Buffer
	if err := want.Write(&written); err != nil {
		t.Fatal(err)
	}
	stored := golden.File(t, "header.backup", written.Bytes())
	if !bytes.Equal(written.Bytes(), stored) {
		t.Errorf("this build writes\n%q\nwant\n%q", written.Bytes(), stored)
	}
	got, err := Read(bytes.NewReader(stored))
	got.State = want.State
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("this build reads %+v, %v; want %+v", got, err, want)
	}
}
