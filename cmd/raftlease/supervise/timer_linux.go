package supervise

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// killTimer is a timer in the kernel that kills this process, also when it is
// stopped, frozen or was suspended.
type killTimer struct{ id int32 }

// event is struct sigevent, 64 bytes. Its zero value but for the signal asks for a
// signal to this process.
type event struct {
	value  uintptr
	signal int32
	notify int32
	_      [56 - unsafe.Sizeof(uintptr(0))]byte
}

func newKillTimer() (*killTimer, error) {
	t, e := &killTimer{}, event{signal: int32(unix.SIGKILL)}
	_, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&e)), uintptr(unsafe.Pointer(&t.id)))
	if errno != 0 {
		return nil, fmt.Errorf("create the kill timer: %w", errno)
	}
	return t, nil
}

// set lets the timer fire after d, instead of when it was to fire before; never if d
// is 0.
func (t *killTimer) set(d time.Duration) {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	_, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(t.id), 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	if errno != 0 {
		panic("supervise: set a timer: " + errno.Error())
	}
}

// remove gives t back to the kernel. It does not fire any more.
func (t *killTimer) remove() { _, _, _ = unix.Syscall(unix.SYS_TIMER_DELETE, uintptr(t.id), 0, 0) }
