package history

import "slices"

// Window holds the most recent values of a long sequence. It reuses the space of dropped values, whereas a slice that
// is resliced at the front allocates five times the size of each value. The zero value is empty.
type Window[T any] struct {
	values []T
	first  int
}

// All returns the values, oldest first. The slice is valid until the next change.
func (w *Window[T]) All() []T { return w.values[w.first:] }

// Add adds v at the end.
func (w *Window[T]) Add(v T) {
	if len(w.values) == cap(w.values) && w.first > len(w.values)/4 {
		w.values, w.first = slices.Delete(w.values, 0, w.first), 0
	}
	w.values = append(w.values, v)
}

// Drop removes the oldest n values.
func (w *Window[T]) Drop(n int) {
	clear(w.All()[:n])
	w.first += n
}
