package demo

import (
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/winthread"
)

const (
	killMethod, freezeMethod = "TerminateProcess", "SuspendThread"

	inheritsListener = false // os/exec passes no further files to a child
)

// defaultAttributes keeps Ctrl-C from the children, whose exit the director would report as a failure.
var defaultAttributes = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}

func freeze(p *os.Process) error { return winthread.SuspendAll(p.Pid) }
func resume(p *os.Process) error { return winthread.ResumeAll(p.Pid) }

var queryInterruptTime = windows.NewLazySystemDLL("kernel32.dll").NewProc("QueryUnbiasedInterruptTime")

// now reads a monotonic clock that all processes of this machine share. It advances in the same steps as Go's clock.
func now() time.Duration {
	var units int64
	_, _, _ = queryInterruptTime.Call(uintptr(unsafe.Pointer(&units))) // fails only for a nil pointer
	return time.Duration(units) * 100 * time.Nanosecond
}
