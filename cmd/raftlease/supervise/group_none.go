//go:build !unix

package supervise

import (
	"os"
	"syscall"
)

// passed are the signals that are for the program.
var passed = []os.Signal{os.Interrupt, syscall.SIGTERM}

// Attributes returns nil: this system has no process groups.
func Attributes() *syscall.SysProcAttr { return nil }

// signalGroup ends p: there are no signals here.
func signalGroup(p *os.Process, _ os.Signal) error {
	_ = p.Kill() // it has ended otherwise
	return nil
}

func exitCode(s *os.ProcessState) int { return s.ExitCode() }

// IsReload returns false: this system has no reload signals.
func IsReload(os.Signal) bool { return false }
