package fence

import (
	"path/filepath"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/borrow"
)

// G7: a mark survives the reuse of its name's memory, whether the call has created, raised or only read it.
func TestMarks_KeepNoMemoryOfTheCaller(t *testing.T) {
	var request borrow.Buffer
	file, err := OpenFile(request.String(filepath.Join(t.TempDir(), "marks")))
	if err != nil {
		t.Fatal(err)
	}
	request.Reuse()
	memory := NewMemory()
	for marks, stored := range map[Marks]map[string]uint64{memory: memory.marks, file: file.marks} {
		var want uint64
		for _, token := range []uint64{7, 9, 9, 5} {
			want = max(want, token)
			got, err := marks.Raise(bg, request.String("orders"), token)
			request.Reuse()
			if err != nil || got != want || stored["orders"] != want {
				t.Errorf("%T, token %d: got mark %d and error %v, and stored %v; want mark %d", marks, token, got, err, stored, want)
			}
		}
	}
}
