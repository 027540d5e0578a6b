package cluster

import (
	"slices"
	"testing"
)

func TestFounders_SplitsAndSortsLists(t *testing.T) {
	if got := Founders("b:2, a:1\r\n", " c:3", "").Founders(); !slices.Equal(got, []string{"a:1", "b:2", "c:3"}) {
		t.Errorf("got %q", got)
	}
}
