package fastpath

import "testing"

func TestFor_OnlyTheOfferingStore(t *testing.T) {
	type store struct{ Offer }
	s := new(store)
	if _, ok := For[string](s); ok {
		t.Error("the zero Offer has a fast path")
	}
	s.Offer = NewOffer(s, "path")
	if path, ok := For[string](s); !ok || path != "path" {
		t.Errorf("got %q, %t; want the offered path", path, ok)
	}
	if _, ok := For[int](s); ok {
		t.Error("the store has a fast path of another type")
	}
	type wrapper struct {
		*store
		incomparable []int
	}
	if _, ok := For[string](wrapper{s, nil}); ok {
		t.Error("a wrapper has inherited the fast path")
	}
}
