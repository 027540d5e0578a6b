package clock

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// boottime reads CLOCK_BOOTTIME, which keeps running while the machine is suspended.
func boottime() time.Duration {
	var ts unix.Timespec
	// The call cannot block, so it need not go through the scheduler as unix.ClockGettime does.
	_, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
	if errno != 0 {
		// Linux has had this clock since 2.6.39. Without it, a holder could rely on an expired grant after a suspend.
		panic("clock: CLOCK_BOOTTIME: " + errno.Error())
	}
	return time.Duration(ts.Nano())
}
