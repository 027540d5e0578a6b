package node

import "testing"

func TestLoadDropDetector(t *testing.T) {
	var detector loadDropDetector
	var allocated uint64
	for i, sample := range []struct {
		mib, goroutines uint64
		want            bool
	}{
		{1, 50, false}, {1, 50, false},
		{500, 9000, false}, {400, 9000, false}, // a load spike
		{1, 9000, true}, {1, 9000, true}, {1, 9000, false}, // the spike has ended, but its connections stay open
		{1, 50, true}, {1, 50, true}, {1, 50, false}, // the connections have closed
	} {
		allocated += sample.mib << 20
		if got := detector.shouldCollect(allocated, sample.goroutines); got != sample.want {
			t.Errorf("sample %d: got %v, want %v", i, got, sample.want)
		}
	}
}
