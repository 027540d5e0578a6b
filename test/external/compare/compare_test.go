package compare

import (
	"flag"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

var write = flag.Bool("write", false, "write what TestCompare measured into docs/COMPARISON.md")

// The same situations on both stores: what docs/COMPARISON.md says must come of
// each does, and what was measured is printed as its table. The SQL store shows
// each overlap that it documents, the Raft store none (G1, G3, G4).
func TestCompare(t *testing.T) {
	var mu sync.Mutex
	rows := make([][][]string, len(situations))
	ok := t.Run("situations", func(t *testing.T) {
		for i, x := range situations {
			rows[i] = make([][]string, len(x.stores()))
			for k, on := range x.stores() {
				t.Run(x.name+"/"+on.store, func(t *testing.T) {
					t.Parallel()
					o := on.playOn(on.open(t))
					on.judge(t, o)
					mu.Lock()
					defer mu.Unlock()
					rows[i][k] = append([]string{x.name, on.store}, o.row()...)
				})
			}
		}
	})
	text := table(slices.Concat(rows...))
	t.Log("with a TTL of", ttl, "\n"+text)
	if *write && ok {
		doc := document(t)
		must(t, os.WriteFile(documentPath, []byte(strings.Replace(doc, measured(t, doc), text, 1)), 0o644))
	}
}

// onStore is a script with the store that it is for.
type onStore struct {
	store string
	open  func(testing.TB) *stage
	script
}

// stores returns the scripts of x.
func (x situation) stores() []onStore {
	all := []onStore{{"PostgreSQL", onPostgres, x.sql}}
	on := onStore{"Raft", onRaft, x.raft}
	if x.recorded {
		on.open = onRecorded
	}
	return append(all, on)
}

func (x script) playOn(s *stage) outcome {
	s.t.Helper()
	x.play(s)
	s.settles()
	return s.outcome()
}

// judge holds what came of a script against what must.
func (x script) judge(t testing.TB, o outcome) {
	t.Helper()
	if got := o.overlap > 0; got != x.overlap {
		t.Errorf("two holders for %v, want two: %v", o.overlap, x.overlap)
	}
	if o.overlap > ttl {
		t.Errorf("two holders for %v, want at most the ttl, %v", o.overlap, ttl)
	}
	if got := o.late(); got != x.late {
		t.Errorf("of the late acts %d were refused and %d done, want %v (G7)", o.refused, o.admitted, x.late)
	}
	switch {
	case x.overlap && len(o.faults) == 0:
		t.Error("the oracle finds no overlap")
	case !x.overlap:
		for _, fault := range o.faults {
			t.Error(fault)
		}
	}
	if t.Failed() {
		t.Logf("holds: %v", o.holds)
	}
}
