package metric

import (
	"reflect"
	"testing"
)

func TestHistogram(t *testing.T) {
	h := NewHistogram(1, 2, 4)
	for _, v := range []float64{0.5, 1, 1.5, 3, 100} {
		h.Observe(v)
	}
	upTo, count, sum := h.Snapshot()
	if want := map[float64]uint64{1: 2, 2: 3, 4: 4}; !reflect.DeepEqual(upTo, want) || count != 5 || sum != 106 {
		t.Errorf("got %v of %d with the sum %v, want %v of 5 with 106", upTo, count, sum, want)
	}
}
