package slotmark

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
)

// Whatever the clocks show, a marked slot never becomes open again, and the mark stays small and
// readable for releases that parse only the latest slot.
func TestMark_NeverReopensASlot(t *testing.T) {
	random := seed.Rand(t)
	start := time.Date(2026, 1, 1, 0, 0, 0, 7, time.UTC)
	hour := func(n int) time.Time { return start.Add(time.Duration(n) * time.Hour) }
	for range 50 {
		var m Mark
		var marked []time.Time
		for step := range 100 {
			slot := hour(step + []int{0, 0, 0, -9, 9, random.IntN(10000)}[random.IntN(6)])
			if !m.IsOpen(slot, slot) {
				continue
			}
			marked = append(marked, slot)
			data := m.With(slot).Encode()
			var ok bool
			m, ok = ParseMark(data)
			if !ok || len(data) > 300 {
				t.Fatalf("mark %q is unreadable or too long", data)
			}
			if old, err := time.Parse(time.RFC3339Nano, strings.TrimPrefix(string(data), "raftlease-once/1 ")); err != nil || !old.Equal(m.Latest) {
				t.Fatalf("an older release reads %q as %v, %v", data, old, err)
			}
			for _, s := range marked {
				if m.IsOpen(s, time.Time{}) {
					t.Fatalf("slot %v is open again after %v", s, slot)
				}
			}
		}
	}
}

func TestMark_OfAnOlderRelease(t *testing.T) {
	for _, text := range []string{"2026-12-24T18:00:00Z", "2026-12-24T18:00:00.5Z", "2026-12-24T18:00:00.000000001Z"} {
		m, ok := ParseMark([]byte("raftlease-once/1 " + text))
		if !ok || FormatSlot(m.Latest) != text || len(m.gaps) != 0 {
			t.Errorf("%s is read as %v, %v", text, m, ok)
		}
	}
}
