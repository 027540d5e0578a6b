package unanswered

import (
	"slices"
	"testing"
)

// G3: a call ends only with the last of its grants.
func TestCalls_EndWithTheirLastGrant(t *testing.T) {
	var c Calls
	c.Add(Call{ID: 1, Owner: "me"}, map[string]uint64{"a": 10, "b": 11})
	c.Add(Call{ID: 2, Owner: "me"}, map[string]uint64{"a": 10})
	for i, step := range []struct {
		grant
		want []uint64
	}{
		{grant{"a", "other", 10}, nil},
		{grant{"a", "me", 9}, nil},
		{grant{"b", "me", 10}, nil},
		{grant{"a", "me", 10}, []uint64{2}},
		{grant{"a", "me", 10}, nil},
		{grant{"b", "me", 11}, []uint64{1}},
		{grant{"b", "me", 11}, nil},
	} {
		var got []uint64
		for _, call := range c.NoteRelease(step.name, step.owner, step.token) {
			got = append(got, call.ID)
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("step %d: the release of %v ends the calls %v, want %v", i, step.grant, got, step.want)
		}
	}
}

func TestCalls_ForgetTheOldest(t *testing.T) {
	const last = 5 * grantsKept
	var c Calls
	c.Add(Call{Owner: "me"}, map[string]uint64{"a": 1, "still held": 2})
	for id := range uint64(last) {
		c.Add(Call{ID: id + 1, Owner: "me"}, map[string]uint64{"a": 1})
	}
	ended := c.NoteRelease("a", "me", 1)
	if n := len(ended); n < grantsKept || n > 2*grantsKept || ended[0].ID != uint64(last-n+1) {
		t.Errorf("%d calls were kept, want the latest %d to %d", n, grantsKept, 2*grantsKept)
	}
}
