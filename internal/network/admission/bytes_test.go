package admission

import (
	"slices"
	"testing"
)

// A stalled message is evicted to make space for newer ones.
func TestBytes(t *testing.T) {
	s := NewBytes(100)
	var evicted []string
	begin := func(name string) *Message { return s.Begin(func() { evicted = append(evicted, name) }) }
	stalled, arriving, last := begin("stalls"), begin("arrives"), begin("last")
	stalled.Add(60)
	arriving.Add(40)
	last.Add(1)
	if want := []string{"stalls"}; !slices.Equal(evicted, want) {
		t.Errorf("evicted %v, want %v", evicted, want)
	}
	stalled.Add(1000) // bytes that arrive after an eviction are not counted
	arriving.Done()
	arriving.Done()
	last.Add(99)
	if len(evicted) != 1 {
		t.Errorf("evicted %v, want no more, because the budget was met", evicted)
	}
	last.Add(1) // exceeds the budget by itself
	if want := []string{"stalls", "last"}; !slices.Equal(evicted, want) || s.usedBytes != 0 {
		t.Errorf("evicted %v with %d bytes left, want %v and none", evicted, s.usedBytes, want)
	}
}
