package rig

import (
	"slices"
	"testing"
)

func TestLedger_FindsMissingAndRepeatedWork(t *testing.T) {
	var l Ledger
	for _, w := range []Work{{"a", 4}, {"a", 2}, {"b", 2}, {"b", 3}, {"a", 9}, {"a", 9}} {
		l.Add(w)
	}
	if got, want := l.Items("a"), []int64{2, 4, 9}; !slices.Equal(got, want) {
		t.Errorf("items %v, want %v", got, want)
	}
	for job, want := range map[string][]int64{"a": {1, 3, 5}, "never run": {1, 2, 3, 4, 5}} {
		if got := l.Missing(job, 1, 5); !slices.Equal(got, want) {
			t.Errorf("%s: missing %v, want %v", job, got, want)
		}
	}
	if got, want := l.Repeated(), []Work{{"a", 9}}; !slices.Equal(got, want) {
		t.Errorf("repeated %v, want %v", got, want)
	}
}
