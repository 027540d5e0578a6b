package oracle

import (
	"testing"
	"time"
)

func TestCheckHolds(t *testing.T) {
	hold := func(owner string, token uint64, from, to time.Duration) Hold {
		return Hold{Name: "x", Owner: owner, Token: token, From: from, To: to}
	}
	for _, c := range []struct {
		what   string
		holds  []Hold
		faults int
	}{
		{"consecutive holds", []Hold{hold("a", 1, 0, 3*s), hold("b", 2, 4*s, 5*s)}, 0},
		{"the same grant again", []Hold{hold("a", 1, 0, 3*s), hold("a", 1, 2*s, 5*s)}, 0},
		{"another name", []Hold{hold("a", 1, 0, 3*s), {Name: "y", Owner: "b", Token: 1, To: s}}, 0},
		{"an overlap", []Hold{hold("a", 1, 0, 3*s), hold("b", 2, 2*s, 5*s)}, 1},
		{"an overlap of one moment", []Hold{hold("a", 1, 0, 3*s), hold("b", 2, 3*s, 5*s)}, 1},
		{"an overlap with one before the last", []Hold{hold("a", 1, 0, 9*s), hold("a", 1, s, 2*s), hold("b", 2, 4*s, 5*s)}, 1},
		{"an overlap of one owner's grants", []Hold{hold("a", 1, 0, 3*s), hold("a", 2, 2*s, 5*s)}, 1},
		{"a repeated token", []Hold{hold("a", 1, 0, 3*s), hold("b", 1, 4*s, 5*s)}, 1},
		{"a smaller token", []Hold{hold("a", 2, 0, 3*s), hold("b", 1, 4*s, 5*s)}, 1},
	} {
		t.Run(c.what, func(t *testing.T) {
			if got := CheckHolds(c.holds); len(got) != c.faults {
				t.Errorf("%d violations, want %d: %v", len(got), c.faults, got)
			}
		})
	}
}

func TestCheckWrites(t *testing.T) {
	if got := CheckWrites("x", []uint64{1, 1, 2, 5}); len(got) != 0 {
		t.Errorf("rising tokens: %v", got)
	}
	if got := CheckWrites("x", []uint64{1, 3, 2, 3}); len(got) != 1 {
		t.Errorf("a lower token: got %v, want one violation", got)
	}
}
