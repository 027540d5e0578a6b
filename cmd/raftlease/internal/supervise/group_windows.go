package supervise

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/winthread"
)

const (
	exitTime = 100 * time.Millisecond // for processes that exit with the program, such as its console host
	killTime = 5 * time.Second        // for the pending I/O of killed processes
)

// forwardedSignals are the signals that are meant for the program.
var forwardedSignals = []os.Signal{os.Interrupt, syscall.SIGTERM}

// killOnClose makes Windows kill the processes of a job object when its last handle is closed, as when this process dies.
// It is global because its address is passed as an integer, and a stack can move.
var killOnClose = windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{
	BasicLimitInformation: windows.JOBOBJECT_BASIC_LIMIT_INFORMATION{LimitFlags: windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE},
}

// Attributes returns nil: this system has no process groups.
func Attributes() *syscall.SysProcAttr { return nil }

// preventSuspension does nothing: a console cannot suspend a process.
func preventSuspension() {}

// group is a job object with a program and all its descendants.
type group struct {
	mu         sync.Mutex
	job        windows.Handle // 0 after close
	killed     bool
	accounting struct { // JOBOBJECT_BASIC_ACCOUNTING_INFORMATION; not on a stack, like killOnClose
		_               [4]int64
		_, _, active, _ uint32
	}
}

// startGroup starts cmd suspended, so that it is in the job object before it can start another process.
func startGroup(cmd *exec.Cmd) (*exec.Cmd, *group, error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("create a job object: %w", err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_SUSPENDED}
	if err := cmd.Start(); err != nil {
		return nil, nil, errors.Join(err, windows.CloseHandle(job))
	}
	if err := resumeIn(job, cmd.Process); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("run the program in a job object: %w", err), cmd.Process.Kill(), cmd.Wait(), windows.CloseHandle(job))
	}
	return cmd, &group{job: job}, nil
}

func resumeIn(job windows.Handle, p *os.Process) error {
	_, limitErr := windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation, uintptr(unsafe.Pointer(&killOnClose)), uint32(unsafe.Sizeof(killOnClose)))
	var assignErr error
	handleErr := p.WithHandle(func(h uintptr) { assignErr = windows.AssignProcessToJobObject(job, windows.Handle(h)) })
	if err := errors.Join(limitErr, handleErr, assignErr); err != nil {
		return err
	}
	return winthread.ResumeAll(p.Pid)
}

// signal kills the group, because this system has no signals. The exit code is that of [os.Process.Kill].
func (g *group) signal(os.Signal) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.job == 0 {
		return nil
	}
	g.killed = true
	return os.NewSyscallError("TerminateJobObject", windows.TerminateJobObject(g.job, 1))
}

// close kills the processes that the program has left behind, and reports whether there were any. It waits for their
// end, because the caller releases the lease next.
func (g *group) close() (leftovers bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	leftovers = !g.killed && !g.waitUntilEmpty(exitTime)
	_ = windows.TerminateJobObject(g.job, 1) // closing the handle kills them too
	g.waitUntilEmpty(killTime)
	_ = windows.CloseHandle(g.job) // fails only for an invalid handle
	g.job = 0
	return leftovers
}

// waitUntilEmpty reports whether all processes have ended within limit. It polls, because Windows does not guarantee
// the delivery of a job object's notifications.
func (g *group) waitUntilEmpty(limit time.Duration) bool {
	for began := time.Now(); time.Since(began) < limit; time.Sleep(time.Millisecond) {
		err := windows.QueryInformationJobObject(g.job, windows.JobObjectBasicAccountingInformation, uintptr(unsafe.Pointer(&g.accounting)), uint32(unsafe.Sizeof(g.accounting)), nil)
		if err == nil && g.accounting.active == 0 {
			return true
		}
	}
	return false
}

func exitCode(s *os.ProcessState) int { return s.ExitCode() }

// IsReload returns false: this system has no reload signals.
func IsReload(os.Signal) bool { return false }
