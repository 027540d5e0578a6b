package cluster

import (
	"slices"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/borrow"
)

func TestFounders_SplitsAndSortsLists(t *testing.T) {
	if got := Founders("b:2, a:1\r\n", " c:3", "").Founders(); !slices.Equal(got, []string{"a:1", "b:2", "c:3"}) {
		t.Errorf("got %q", got)
	}
}

func TestFounders_KeepsNoMemoryOfTheCaller(t *testing.T) {
	var request borrow.Buffer
	c := Founders(request.String("a:1"))
	request.Reuse()
	if got := c.Founders(); !slices.Equal(got, []string{"a:1"}) {
		t.Errorf("got %q", got)
	}
}
