package supervise

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// guardVariable tells a process that it is a guard, and the number of its end of the
// link.
const guardVariable = "RAFTLEASE_GUARD_LINK"

const guardName = "lease-guard"

// StartApart starts cmd as one of several concurrent programs. The program runs under its own guard
// process, which adopts its orphans, so that its descendants can be killed without affecting the
// other programs. It cannot use the terminal. The executable's main function must call [Guard].
func (k *Keeper) StartApart(cmd *exec.Cmd) (*Job, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	orders, link, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer orders.Close()
	cmd.Args = append([]string{guardName, cmd.Path}, cmd.Args...)
	cmd.Path = self
	cmd.ExtraFiles = []*os.File{orders}
	cmd.Env = append(cmd.Env, guardVariable+"=3") // the first of the extra files
	job, err := newJob(k, cmd)
	if err != nil {
		link.Close()
		return nil, err
	}
	job.guard = link
	return job, nil
}

// waitGuard waits until the guard has ended, which it does when nothing is left of its
// program. If somebody has killed it, its program cannot be told from the others any
// more: then this process ends, and with it all of them.
func (j *Job) waitGuard() int {
	_ = j.cmd.Wait() // the state tells
	if end := j.cmd.ProcessState.Sys().(syscall.WaitStatus); !end.Signaled() {
		return end.ExitStatus()
	}
	_ = unix.Kill(os.Getpid(), unix.SIGKILL)
	select {}
}

// Guard runs the guard and exits if [Keeper.StartApart] started this process. Otherwise it returns
// immediately. Call it at the start of main.
func Guard() {
	fd, err := strconv.Atoi(os.Getenv(guardVariable))
	if err != nil {
		return
	}
	os.Unsetenv(guardVariable)
	unix.CloseOnExec(fd)
	os.Exit(guard(os.NewFile(uintptr(fd), "link"), &exec.Cmd{
		Path: os.Args[1], Args: os.Args[2:], Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, SysProcAttr: Attributes(),
	}))
}

// guard runs a program and carries out the orders of the keeper. When the keeper is gone
// it kills the program.
func guard(link *os.File, cmd *exec.Cmd) int {
	_ = os.WriteFile("/proc/self/comm", []byte(guardName), 0) // so that killall does not meet it
	runtime.LockOSThread()                                    // the program dies with it
	catch()
	err := adopt()
	if err == nil {
		cmd, err = start(cmd)
	}
	complain := func(err error) { fmt.Fprintln(os.Stderr, "raftlease:", err) }
	if err != nil {
		complain(err)
		return 126 // as a shell has it
	}
	var t tree
	go func() {
		for m := range readMessages(link) {
			if err := t.deliver(cmd.Process, syscall.Signal(m)); err != nil {
				complain(err)
			}
		}
		_ = t.signalAll(unix.SIGKILL) // reap complains
	}()
	return exitCode(t.reap(cmd.Process.Pid, func(unix.Signal) {}, complain))
}
