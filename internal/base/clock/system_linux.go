package clock

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// boottime reads CLOCK_BOOTTIME, which keeps running while the machine is suspended.
func boottime() time.Duration {
	now, errno := readClock(unix.CLOCK_BOOTTIME)
	if errno != 0 {
		// Linux has had this clock since 2.6.39. Without it, a holder could rely on an expired grant after a suspend.
		panic("clock: CLOCK_BOOTTIME: " + errno.Error())
	}
	return now
}

// rawTime reads CLOCK_MONOTONIC_RAW, which no time daemon can slew. It returns false if a sandbox denies that clock.
func rawTime() (time.Duration, bool) {
	now, errno := readClock(unix.CLOCK_MONOTONIC_RAW)
	return now, errno == 0
}

func readClock(id uintptr) (time.Duration, unix.Errno) {
	var ts unix.Timespec
	// The call cannot block, so it need not go through the scheduler as unix.ClockGettime does.
	_, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano()), errno
}
