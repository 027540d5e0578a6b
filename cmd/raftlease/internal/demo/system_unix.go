//go:build unix

package demo

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	killMethod, freezeMethod = "SIGKILL", "SIGSTOP" // for the narration

	inheritsListener = true // a node gets its listener from the director
)

// defaultAttributes applies if Config.Attributes is nil.
var defaultAttributes *syscall.SysProcAttr

func freeze(p *os.Process) error { return p.Signal(unix.SIGSTOP) }
func resume(p *os.Process) error { return p.Signal(unix.SIGCONT) }

// now reads a monotonic clock that all processes of this machine share. Unlike the wall clock, it never jumps.
func now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic("demo: CLOCK_MONOTONIC: " + err.Error())
	}
	return time.Duration(ts.Nano())
}
