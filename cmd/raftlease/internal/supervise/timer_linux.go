package supervise

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// killTimer is a kernel timer that kills this process, even if the process is stopped or frozen. It also counts
// the time for which the machine is suspended.
type killTimer struct{ id int32 }

// sigevent is the kernel's 64-byte struct sigevent. With only signal set, it requests a signal to this process.
type sigevent struct {
	value  uintptr
	signal int32
	notify int32
	_      [56 - unsafe.Sizeof(uintptr(0))]byte
}

func newKillTimer() (*killTimer, error) {
	t, e := &killTimer{}, sigevent{signal: int32(unix.SIGKILL)}
	_, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&e)), uintptr(unsafe.Pointer(&t.id)))
	if errno != 0 {
		return nil, fmt.Errorf("create the kill timer: %w", errno)
	}
	return t, nil
}

// set makes the timer fire after d, replacing the previous timeout. A d of 0 disarms it.
func (t *killTimer) set(d time.Duration) {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	_, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(t.id), 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	if errno != 0 {
		panic("supervise: set a timer: " + errno.Error())
	}
}

// remove deletes the timer, which then never fires.
func (t *killTimer) remove() { _, _, _ = unix.Syscall(unix.SYS_TIMER_DELETE, uintptr(t.id), 0, 0) }
