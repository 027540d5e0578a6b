package supervise

import "golang.org/x/sys/unix"

// tripwire holds ends of a pipe to which nothing is written. Once it is armed, the kernel kills a process group as soon as
// the last copy of either end is closed, as it is when the processes that hold it die. No supervisor has to be left to
// send a signal.
type tripwire []int

func newTripwire() (tripwire, error) {
	ends := make(tripwire, 2)
	return ends, unix.Pipe2(ends, unix.O_CLOEXEC)
}

// arm aims the tripwire at a process group. The kernel refers to the group itself, so a reused ID is safe.
func (t tripwire) arm(group int) {
	t.fcntl(unix.F_SETOWN, -group)
	t.fcntl(unix.F_SETSIG, int(unix.SIGKILL))
	t.fcntl(unix.F_SETFL, unix.O_ASYNC)
}

func (t tripwire) disarm() { t.fcntl(unix.F_SETFL, 0) }

// passOn lets child processes inherit the ends under their present numbers, until keepPrivate is called. ExtraFiles of
// package exec would replace file descriptors that the program is to inherit.
func (t tripwire) passOn() { t.fcntl(unix.F_SETFD, 0) }

func (t tripwire) keepPrivate() { t.fcntl(unix.F_SETFD, unix.FD_CLOEXEC) }

func (t tripwire) close() {
	for _, end := range t {
		unix.Close(end)
	}
}

func (t tripwire) fcntl(command, value int) {
	for _, end := range t {
		_, _ = unix.FcntlInt(uintptr(end), command, value) // a kernel that lacks a command leaves the killing to the supervisors
	}
}
