package history

import "slices"

// Window is the latest of a long row of values. It uses the room of dropped ones again: a slice that
// is cut at its front allocates each value five times over. The zero value is empty.
type Window[T any] struct {
	room  []T
	first int
}

// All returns the values, the oldest first. The slice is good until the next change.
func (w *Window[T]) All() []T { return w.room[w.first:] }

// Add adds v at the end.
func (w *Window[T]) Add(v T) {
	if len(w.room) == cap(w.room) && w.first > len(w.room)/4 {
		w.room, w.first = slices.Delete(w.room, 0, w.first), 0
	}
	w.room = append(w.room, v)
}

// Drop takes the oldest n away.
func (w *Window[T]) Drop(n int) {
	clear(w.All()[:n])
	w.first += n
}
