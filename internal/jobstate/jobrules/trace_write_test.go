package jobrules

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// tracedWalk is a random walk, with what a build has stored and shown after each of its events.
type tracedWalk struct {
	Options string // a name from optionSets
	Steps   []tracedStep
}

type tracedStep struct {
	Event          string
	Record, Status json.RawMessage
}

var _ = writeTrace // only the copy in a release has a caller

// writeTrace writes a trace of random walks to path. TestTrace_MatchesTheLatestRelease calls it in the source of that release.
func writeTrace(t *testing.T, path string) {
	names, sets := optionSets()
	walks := make([]tracedWalk, 600)
	for seed := range walks {
		name := names[seed%len(names)]
		w := newWorld(sets[name])
		walks[seed].Options = name
		for _, e := range drawEvents(seed) {
			next := w.after(e)
			if next == nil {
				continue
			}
			w = next
			record := w.encodeRecord(t)
			walks[seed].Steps = append(walks[seed].Steps, tracedStep{e.name, record, w.showStored(t, record)})
		}
	}
	text, err := json.Marshal(walks)
	if err == nil {
		err = os.WriteFile(path, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// encodeRecord returns the stored form of the world's record, and continues from that form, as a replica does.
func (w *world) encodeRecord(t *testing.T) []byte {
	w.reload(t)
	data, err := w.record.Encode(nil)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// showStored returns the status of a stored record in JSON, at the world's time and with its holder.
func (w *world) showStored(t *testing.T, data []byte) []byte {
	r, err := jobrecord.Decode(data)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(w.statusOf(operator.Begin(r, w.now).Record))
	if err != nil {
		t.Fatal(err)
	}
	return text
}
