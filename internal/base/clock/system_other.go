//go:build !linux

package clock

import "time"

// boottime reads Go's monotonic clock, which may stop during a suspend on systems other than Linux. The wall clock then
// measures the suspend, unless it is also moved backward.
func boottime() time.Duration { return time.Since(processStart) }

// rawTime returns false: the raw clock is used only on Linux.
func rawTime() (time.Duration, bool) { return 0, false }
