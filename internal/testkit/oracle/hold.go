package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Hold is an interval during which a holder considered its grant valid.
type Hold struct {
	Name, Owner string
	Token       uint64
	From, To    time.Duration // on the reference clock; both ends are inclusive
}

// String implements fmt.Stringer.
func (h Hold) String() string {
	return fmt.Sprintf("%s holds %q with token %d from %v to %v", h.Owner, h.Name, h.Token, h.From, h.To)
}

// Extend adds an observation of a grant to holds, and returns the updated slice. If the latest hold of that name
// belongs to the same grant, Extend lengthens that hold. Otherwise it appends a new hold.
func Extend(holds []Hold, observed Hold) []Hold {
	for i := len(holds) - 1; i >= 0; i-- {
		if h := &holds[i]; h.Name == observed.Name {
			if h.Owner == observed.Owner && h.Token == observed.Token {
				h.To = max(h.To, observed.To)
				return holds
			}
			break
		}
	}
	return append(holds, observed)
}

// CheckHolds returns an error for each overlap of two different grants of a name (G1), and for each token that is
// not higher than that of an earlier hold (G2).
func CheckHolds(holds []Hold) []error {
	var errs []error
	byName := map[string][]Hold{}
	for _, h := range holds {
		byName[h.Name] = append(byName[h.Name], h)
	}
	for _, hs := range byName {
		slices.SortStableFunc(hs, func(a, b Hold) int { return cmp.Compare(a.From, b.From) })
		last := hs[0] // the hold that ends last
		for _, h := range hs[1:] {
			same := h.Token == last.Token && h.Owner == last.Owner
			if !same && h.From <= last.To {
				errs = append(errs, fmt.Errorf("G1: overlap of %v: %v, and %v", last.To-h.From, last, h))
			}
			if !same && h.Token <= last.Token {
				errs = append(errs, fmt.Errorf("G2: token %d after %d: %v, then %v", h.Token, last.Token, last, h))
			}
			if h.To > last.To || !same {
				last = h
			}
		}
	}
	return errs
}

// CheckWrites takes the tokens that a resource accepted, in order, and returns an error for each that is lower than
// its predecessor (G7).
func CheckWrites(name string, tokens []uint64) []error {
	var errs []error
	for i := 1; i < len(tokens); i++ {
		if tokens[i] < tokens[i-1] {
			errs = append(errs, fmt.Errorf("G7: the resource of %q accepted token %d after %d", name, tokens[i], tokens[i-1]))
		}
	}
	return errs
}
