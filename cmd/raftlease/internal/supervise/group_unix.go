//go:build unix && !linux

package supervise

import (
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
)

// forwardedSignals are the signals that are meant for the program.
var forwardedSignals = []os.Signal{
	syscall.SIGINT, syscall.SIGQUIT, syscall.SIGWINCH, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2,
}

// Attributes returns process attributes that start a child in its own process group.
func Attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// preventSuspension keeps the terminal from suspending this process, as Ctrl-Z would. The renewals would stop, but not
// the program, which is in another process group.
func preventSuspension() {
	signal.Notify(discardedSignals, syscall.SIGTSTP, syscall.SIGTTIN)
	signal.Ignore(syscall.SIGTTOU) // if it were caught, a write to the terminal would be restarted for ever
}

var (
	discardedSignals = make(chan os.Signal, 1)
	startMu          sync.Mutex // held while SIGTTOU is not ignored
)

// group is the process group of a program.
type group struct{ id int }

func startGroup(cmd *exec.Cmd) (*exec.Cmd, *group, error) {
	startMu.Lock()
	defer startMu.Unlock()
	signal.Notify(discardedSignals, syscall.SIGTTOU) // so that the program does not inherit the ignored signal
	defer signal.Ignore(syscall.SIGTTOU)
	cmd.SysProcAttr = Attributes()
	cmd, err := startOrUseShell(cmd)
	if err != nil {
		return nil, nil, err
	}
	return cmd, &group{cmd.Process.Pid}, nil
}

func (g *group) signal(s os.Signal) error {
	_ = syscall.Kill(-g.id, s.(syscall.Signal)) // fails if the group has exited
	return nil
}

// close kills the processes that the program has left behind, and reports whether there were any.
func (g *group) close() (leftovers bool) { return syscall.Kill(-g.id, syscall.SIGKILL) == nil }

func exitCode(s *os.ProcessState) int {
	if status, ok := s.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return s.ExitCode()
}
