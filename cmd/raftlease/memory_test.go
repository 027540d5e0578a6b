package main

import "testing"

func TestEbb(t *testing.T) {
	var e ebb
	var allocated uint64
	for i, look := range []struct {
		mib, goroutines uint64
		want            bool
	}{
		{1, 50, false}, {1, 50, false},
		{500, 9000, false}, {400, 9000, false}, // a flood
		{1, 9000, true}, {1, 9000, true}, {1, 9000, false}, // its connections stay
		{1, 50, true}, {1, 50, true}, {1, 50, false}, // and go
	} {
		allocated += look.mib << 20
		if got := e.due(allocated, look.goroutines); got != look.want {
			t.Errorf("look %d: got %v, want %v", i, got, look.want)
		}
	}
}
