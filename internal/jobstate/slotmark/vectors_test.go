package slotmark

import (
	"bytes"
	"encoding/json"
	"flag"
	"math/rand/v2"
	"os"
	"testing"
	"time"
)

const markVectorsFile = "../../../clients/marks.json"

var updateMarks = flag.Bool("marks.update", false, "write "+markVectorsFile)

// markVector is a sequence of calls of lease.Once on a lease that starts with Data.
type markVector struct {
	Case    string     `json:"case"`
	Data    string     `json:"data"`
	Invalid bool       `json:"invalid,omitempty"` // Data is not a mark
	Steps   []markStep `json:"steps,omitempty"`
}

type markStep struct {
	Slot    string `json:"slot"`
	Now     string `json:"now"`
	Stored  string `json:"stored,omitempty"`  // the lease's new data; empty if the slot does not run
	Skipped string `json:"skipped,omitempty"` // the reason that is logged
}

// buildMarkVector applies calls to a mark that starts as data, and returns the results as a test vector. Each call is a
// pair of a slot and the current time.
func buildMarkVector(name, data string, calls ...[2]time.Time) markVector {
	m, ok := ParseMark([]byte(data))
	vector := markVector{Case: name, Data: data, Invalid: !ok}
	for _, call := range calls {
		slot, now := call[0], call[1]
		step := markStep{Slot: slot.Format(time.RFC3339Nano), Now: FormatSlot(now)}
		if m.IsOpen(slot, now) {
			m = m.With(slot)
			step.Stored = string(m.Encode())
		} else if why := m.SkipReason(slot, now); why != nil {
			step.Skipped = why.Error()
		}
		vector.Steps = append(vector.Steps, step)
	}
	return vector
}

func markVectors() []markVector {
	hour := func(n int) time.Time { return time.Date(2026, 12, 24, n, 0, 0, 0, time.UTC) }
	call := func(slot, now int) [2]time.Time { return [2]time.Time{hour(slot), hour(now)} }
	due := func(slot time.Time) [2]time.Time { return [2]time.Time{slot, slot} }

	random := rand.New(rand.NewPCG(1, 2))
	var wrongClocks, centuries [][2]time.Time
	for now := range 24 {
		wrongClocks = append(wrongClocks, call(now+[]int{0, 0, -2, 3, 40 - now}[random.Uint64()%5], now))
	}
	for _, years := range []int{400, 750, 1100, 1101, 1102, 1103, 1104, 7973} {
		centuries = append(centuries, due(hour(0).AddDate(years, 0, 0)))
	}
	vectors := []markVector{
		buildMarkVector("each slot runs once", "", call(1, 1), call(1, 1), call(2, 2), call(1, 2)),
		buildMarkVector("a later slot supersedes a missed one", "", call(1, 1), call(3, 3), call(2, 3)),
		buildMarkVector("a slot that ran early blocks no earlier one", "", call(9, 1), call(1, 1), call(2, 2), call(9, 9), call(10, 10)),
		buildMarkVector("a time zone does not matter", "", due(hour(1).In(time.FixedZone("", 19800))), call(1, 1)),
		buildMarkVector("fractions of a second", "", due(hour(1).Add(500*time.Millisecond)), due(hour(1).Add(500_000_001)), call(1, 2)),
		buildMarkVector("before 1970", "", due(hour(0).AddDate(-60, 0, 0).Add(time.Microsecond)), call(0, 0)),
		buildMarkVector("wrong clocks", "", wrongClocks...),
		buildMarkVector("gaps that are wider than a time.Duration", "", centuries...),
		buildMarkVector("an older release", markPrefix+"2026-12-24T02:00:00Z", call(2, 2), call(1, 2), call(1, 1), call(3, 3)),
		buildMarkVector("a short fraction and a time zone", markPrefix+"2026-12-24T03:00:00.5+01:00", call(2, 3), call(3, 3)),
	}
	for _, data := range []string{
		"row 7", "2026-12-24T02:00:00Z", markPrefix, "raftlease-once/2 2026-12-24T02:00:00Z",
		markPrefix + "2026-02-30T02:00:00Z", markPrefix + "2026-12-24T02:00:00", markPrefix + "2026-12-24T02:00:00Z\n",
	} {
		vectors = append(vectors, buildMarkVector("other data", data))
	}
	return vectors
}

// The Python and TypeScript clients are tested with the same file.
func TestMark_MatchesTheSharedVectors(t *testing.T) {
	want, err := json.MarshalIndent(markVectors(), "", " ")
	if err != nil {
		t.Fatal(err)
	}
	want = append(want, '\n')
	if *updateMarks {
		err = os.WriteFile(markVectorsFile, want, 0o644)
		if err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(markVectorsFile)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s differs from what Go does (%v); run this test with -marks.update, and adapt the other clients", markVectorsFile, err)
	}
}
