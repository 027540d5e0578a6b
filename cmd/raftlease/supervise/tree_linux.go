package supervise

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// process is what /proc says of a process.
type process struct{ pid, parent, group, session int }

func readProcess(pid string) (process, error) {
	text, err := os.ReadFile("/proc/" + pid + "/stat")
	if err != nil {
		return process{}, err
	}
	// The name in parentheses may have any characters.
	var p process
	var state string
	_, err = fmt.Sscan(string(text[bytes.LastIndexByte(text, ')')+1:]), &state, &p.parent, &p.group, &p.session)
	if err == nil {
		p.pid, err = strconv.Atoi(pid)
	}
	return p, err
}

// tree is the processes below this one.
type tree struct {
	// foreign are the children that were there before the program. They are left alone, with all
	// below them: a shell that becomes this process by exec leaves it its children, such as
	// the reader of "> >(logger)". Only the caller of reap may use a tree that has some.
	foreign []int

	termed, killed atomic.Bool // SIGTERM and SIGKILL were sent to all
	termLater      atomic.Bool // SIGTERM was sent to the program alone; the others get it when that exits

	grace atomic.Pointer[time.Duration] // from that later SIGTERM to SIGKILL; nil if the caller sends SIGKILL
}

// spareChildren makes the children that this process has now foreign.
func (t *tree) spareChildren() {
	all, _ := t.descendants() // none is spared otherwise
	for _, pid := range all {
		if p, err := readProcess(strconv.Itoa(pid)); err == nil && p.parent == os.Getpid() {
			t.foreign = append(t.foreign, pid)
		}
	}
}

// descendants returns the processes of t, parents first.
func (t *tree) descendants() ([]int, error) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, err
	}
	children := map[int][]int{}
	for _, name := range names {
		if name[0] < '0' || name[0] > '9' {
			continue
		}
		if p, err := readProcess(name); err == nil && !slices.Contains(t.foreign, p.pid) { // with an error it has just ended
			children[p.parent] = append(children[p.parent], p.pid)
		}
	}
	all := []int{os.Getpid()}
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i]]...)
	}
	return all[1:], nil
}

// adopt makes this process the parent of all descendants whose parents end, so that
// none gets away.
func adopt() error {
	if _, err := readProcess(strconv.Itoa(os.Getpid())); err != nil {
		return fmt.Errorf("read /proc, which is needed to track the program's processes: %w", err)
	}
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("become a child subreaper (PR_SET_CHILD_SUBREAPER): %w", err)
	}
	return nil
}

// signalAll sends s to all descendants. It returns why one did not get it.
func (t *tree) signalAll(s unix.Signal) error {
	switch s {
	case unix.SIGTERM:
		t.termed.Store(true)
	case unix.SIGKILL:
		t.killed.Store(true)
	}
	all, err := t.descendants()
	for _, pid := range all {
		if e := unix.Kill(pid, s); e != nil && e != unix.ESRCH {
			err = fmt.Errorf("send %v to process %d, which belongs to another user: %w", s, pid, e)
		}
	}
	return err
}

// killAfter kills all descendants after d. Once cancel has returned it kills nothing, so that the
// next program is safe.
func (t *tree) killAfter(d time.Duration, complain func(error)) (cancel func()) {
	done := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		defer close(done)
		if err := t.signalAll(unix.SIGKILL); err != nil {
			complain(err)
		}
	})
	return func() {
		if !timer.Stop() {
			<-done
		}
	}
}

// reap waits until no descendant is left, and returns how the child with the number
// pid ended. When that child ends, the others are killed; but after SIGTERM they have
// their time until SIGKILL, because a script ends at once while its worker cleans up.
// changed is called with the signal that stopped the child, and with SIGCONT when it
// goes on.
//
// A process that is born while the others are killed is seen later: its parent dies,
// so it becomes a child of this process before the parent is reaped here, and every
// reaping is followed by another look.
func (t *tree) reap(pid int, changed func(unix.Signal), complain func(error)) unix.WaitStatus {
	var end unix.WaitStatus
	for ended := false; ; {
		var status unix.WaitStatus
		child, err := unix.Wait4(-1, &status, unix.WUNTRACED|unix.WCONTINUED, nil)
		switch {
		case err == unix.EINTR:
			continue
		case err != nil: // ECHILD
			return end
		case child == pid && status.Stopped():
			changed(status.StopSignal())
		case child == pid && status.Continued():
			changed(unix.SIGCONT)
		case child == pid:
			end, ended = status, true
		}
		if i := slices.Index(t.foreign, child); i >= 0 && (status.Exited() || status.Signaled()) {
			t.foreign = slices.Delete(t.foreign, i, i+1) // the program may get its number
		}
		if ended && t.termLater.Load() && !t.termed.Load() {
			if err := t.signalAll(unix.SIGTERM); err != nil {
				complain(err)
			}
			if grace := t.grace.Load(); grace != nil {
				defer t.killAfter(*grace, complain)()
			}
		}
		if !ended || t.termed.Load() && !t.killed.Load() {
			continue
		}
		if err := t.signalAll(unix.SIGKILL); err != nil {
			complain(err)
		}
		if len(t.foreign) > 0 { // then there are children for as long as those live
			if left, err := t.descendants(); err == nil && len(left) == 0 {
				return end
			}
		}
	}
}

// Attributes returns process attributes that start a child in its own process group. The kernel
// kills the child when the OS thread that started it exits.
func Attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
