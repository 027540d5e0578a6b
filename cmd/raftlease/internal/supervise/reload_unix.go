//go:build unix

package supervise

import (
	"os"
	"syscall"
)

// IsReload reports whether s is SIGHUP, SIGUSR1 or SIGUSR2, the signals that conventionally make a
// daemon reload.
func IsReload(s os.Signal) bool {
	return s == syscall.SIGHUP || s == syscall.SIGUSR1 || s == syscall.SIGUSR2
}
