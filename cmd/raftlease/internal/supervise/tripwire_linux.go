package supervise

import "golang.org/x/sys/unix"

// armTripwire makes the kernel kill a process group as soon as either end of a pipe is closed, as it is when the process
// that holds it dies. This works even if no supervisor is left to send a signal. Nothing may be written to the pipe.
func armTripwire(group int, ends ...uintptr) {
	for _, end := range ends {
		for _, set := range [][2]int{{unix.F_SETOWN, -group}, {unix.F_SETSIG, int(unix.SIGKILL)}, {unix.F_SETFL, unix.O_ASYNC}} {
			_, _ = unix.FcntlInt(end, set[0], set[1]) // a kernel that lacks one of these leaves the killing to the supervisors
		}
	}
}
