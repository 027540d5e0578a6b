package backup

import (
	"bytes"
	"errors"
	"testing"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// A header that names no cluster is rejected, even if its checksum is correct.
func TestRead_RejectsAHeaderWithoutACluster(t *testing.T) {
	var file bytes.Buffer
	if err := (Backup{Node: "a", State: state.New("cluster").Snapshot()}).Write(&file); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(&file); !errors.Is(err, errDamaged) {
		t.Errorf("got %v, want %v", err, errDamaged)
	}
}
