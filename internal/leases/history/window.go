package history

import "slices"

// Window holds the most recent values of a long sequence. It reuses the space of dropped values. A plain slice that is
// resliced at the front would instead allocate five times the size of each appended value. The zero value is empty.
type Window[T any] struct {
	values     []T
	firstIndex int
}

// All returns the values, oldest first. The slice is valid until the next change.
func (w *Window[T]) All() []T { return w.values[w.firstIndex:] }

// Add adds v at the end.
func (w *Window[T]) Add(v T) {
	if len(w.values) == cap(w.values) && w.firstIndex > len(w.values)/4 {
		w.values, w.firstIndex = slices.Delete(w.values, 0, w.firstIndex), 0
	}
	w.values = append(w.values, v)
}

// Drop removes the oldest n values.
func (w *Window[T]) Drop(n int) {
	clear(w.All()[:n])
	w.firstIndex += n
}

// Shrink frees the space of the dropped values.
func (w *Window[T]) Shrink() { w.values, w.firstIndex = slices.Clone(w.All()), 0 }
