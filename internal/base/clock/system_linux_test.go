package clock

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Rule 31: the holder's Raw reading advances with the kernel's raw clock.
func TestSystem_ReadsTheRawClock(t *testing.T) {
	kernel := func() time.Duration {
		var ts unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &ts); err != nil {
			t.Fatal(err)
		}
		return time.Duration(ts.Nano())
	}
	before := kernel()
	raw, ok := rawTime()
	if after := kernel(); !ok || raw < before || raw > after {
		t.Errorf("rawTime() = %v, %t, want %v to %v", raw, ok, before, after)
	}
	const length = 5 * time.Millisecond
	first := System().Now()
	for start := kernel(); kernel()-start < length; {
	}
	got := System().Now().Raw - first.Raw
	if total := kernel() - before; got < length*8/10 || got > total*12/10 { // this machine's clock may be slewed
		t.Errorf("Raw advanced by %v, want %v to %v", got, length, total)
	}
}
