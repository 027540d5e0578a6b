//go:build unix && !linux

package supervise

import (
	"os"
	"syscall"
)

// forwardedSignals are the signals that are meant for the program.
var forwardedSignals = []os.Signal{
	syscall.SIGINT, syscall.SIGQUIT, syscall.SIGWINCH, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2,
}

// Attributes returns process attributes that start a child in its own process group.
func Attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func signalGroup(p *os.Process, s os.Signal) error {
	_ = syscall.Kill(-p.Pid, s.(syscall.Signal)) // fails if the group has exited
	return nil
}

// killGroup kills the process group of p, and reports whether it still had a member.
func killGroup(p *os.Process) bool { return syscall.Kill(-p.Pid, syscall.SIGKILL) == nil }

func exitCode(s *os.ProcessState) int {
	if status, ok := s.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return s.ExitCode()
}
