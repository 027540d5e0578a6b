//go:build !unix

package supervise

import (
	"os"
	"syscall"
)

// forwardedSignals are the signals that are meant for the program.
var forwardedSignals = []os.Signal{os.Interrupt, syscall.SIGTERM}

// Attributes returns nil: this system has no process groups.
func Attributes() *syscall.SysProcAttr { return nil }

// signalGroup kills p, because this system has no signals.
func signalGroup(p *os.Process, _ os.Signal) error {
	_ = p.Kill() // fails only if it has exited
	return nil
}

// killGroup returns false: this system has no process groups.
func killGroup(*os.Process) bool { return false }

func exitCode(s *os.ProcessState) int { return s.ExitCode() }

// IsReload returns false: this system has no reload signals.
func IsReload(os.Signal) bool { return false }
