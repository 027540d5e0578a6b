package supervise

import "golang.org/x/sys/unix"

// tripwire holds the ends of a pipe to which nothing is written. Once it is armed, the kernel kills a process group as soon
// as either end is closed, as it is when the process that holds it dies. No supervisor has to be left to send a signal.
//
// One process must hold both ends. The kernel disarms an end before it closes it, and then signals through the other. If
// two dying processes closed one end each, both ends could be disarmed first. Processes share a [sharedTripwire] instead.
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

// sharedTripwire is a socket whose unread message holds the only copies of a tripwire's ends. It fires when all processes
// that hold the socket have died, because the last of them closes both ends. The zero value is no tripwire.
type sharedTripwire int

// newSharedTripwire returns a sharedTripwire that child processes inherit.
func newSharedTripwire() (sharedTripwire, error) {
	wire, err := newTripwire()
	if err != nil {
		return 0, err
	}
	defer wire.close()
	sockets, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(sockets[0])
	_ = unix.Sendmsg(sockets[0], []byte{0}, unix.UnixRights(wire...), nil, 0) // a failure leaves the killing to the supervisors
	return sharedTripwire(sockets[1]), nil
}

func (s sharedTripwire) arm(group int) { s.borrow(func(t tripwire) { t.arm(group) }) }

func (s sharedTripwire) disarm() { s.borrow(tripwire.disarm) }

// keepPrivate keeps further child processes from inheriting s.
func (s sharedTripwire) keepPrivate() {
	if s != 0 {
		unix.CloseOnExec(int(s))
	}
}

// borrow calls use with temporary copies of the ends, and leaves the message in the socket.
func (s sharedTripwire) borrow(use func(tripwire)) {
	if s == 0 {
		return
	}
	control := make([]byte, len(unix.UnixRights(0, 0)))
	_, n, _, _, err := unix.Recvmsg(int(s), make([]byte, 1), control, unix.MSG_PEEK|unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return
	}
	messages, _ := unix.ParseSocketControlMessage(control[:n]) // the kernel has written them
	for _, m := range messages {
		ends, _ := unix.ParseUnixRights(&m)
		use(ends)
		tripwire(ends).close()
	}
}
