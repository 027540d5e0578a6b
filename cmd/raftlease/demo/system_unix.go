//go:build unix

package demo

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// The signals that freeze and resume a process.
var freezeSignal, resumeSignal os.Signal = unix.SIGSTOP, unix.SIGCONT

// now reads a monotonic clock that all processes of this machine share. Unlike the wall clock, it never jumps.
func now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic("demo: CLOCK_MONOTONIC: " + err.Error())
	}
	return time.Duration(ts.Nano())
}
