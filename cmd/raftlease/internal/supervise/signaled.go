package supervise

import (
	"errors"
	"fmt"
	"syscall"
)

// errKilled is reported for a program that has died of SIGKILL, which the kernel sends when memory runs out.
var errKilled = errors.New("the program was killed with SIGKILL, perhaps for lack of memory")

// reportFatalSignal reports the signal that has ended a program which its supervisor had not asked to stop. The caller's shell sees
// only an exit code, so it cannot print "Killed", which is all that cron would mail. Stop signals and a closed pipe are routine.
func reportFatalSignal(s syscall.Signal, reportError func(error)) {
	switch s {
	case syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE, syscall.SIGTERM:
	case syscall.SIGKILL:
		reportError(errKilled)
	default:
		reportError(fmt.Errorf("a signal has ended the program: %v", s))
	}
}
