package supervise

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// keeperVariable tells a process that it is the keeper, and the number of its end of
// the link.
const keeperVariable = "RAFTLEASE_KEEPER_LINK"

// The messages that are not numbers of signals.
const (
	begin = 0   // the keeper asks whether the program may begin, and the front agrees
	over  = 255 // the keeper says that the program has ended

	// The keeper's note is the bytes from this message up to the next begin. It is UTF-8, which has
	// neither this byte nor over.
	noteFollows = 254
)

// passed are the signals that the front passes on.
var passed = []os.Signal{
	unix.SIGINT, unix.SIGQUIT, unix.SIGTSTP, unix.SIGWINCH, // see fromTerminal
	unix.SIGTERM, unix.SIGHUP, unix.SIGUSR1, unix.SIGUSR2, unix.SIGCONT,
}

// SplitWithNote re-executes the current command line as the keeper process, and returns the Keeper
// there. Everything before the call therefore runs twice.
//
// The original process becomes the front, in which SplitWithNote returns only if the keeper cannot
// be started. The front exits as the keeper does, or with the exit code killed if a signal killed
// the keeper. If the program was running at that time, the front first waits until all its processes
// are dead, and calls orphaned with the note that was passed to [Keeper.BeginWithNote].
func SplitWithNote(killed int, orphaned func(note []byte)) (*Keeper, error) {
	if fd, err := strconv.Atoi(os.Getenv(keeperVariable)); err == nil {
		return newKeeper(fd)
	}
	if err := adopt(); err != nil {
		return nil, err
	}
	signals := make(chan os.Signal, 16)
	for _, s := range passed {
		if !signal.Ignored(s) { // as nohup has it
			signal.Notify(signals, s)
		}
	}
	f := front{}
	f.tree.spareChildren()
	if f.terminal, _ = os.Open("/dev/tty"); f.terminal != nil { // else there is none
		f.modes, _ = unix.IoctlGetTermios(int(f.terminal.Fd()), unix.TCGETS)
	}
	keeper, err := f.startKeeper()
	if err != nil {
		return nil, fmt.Errorf("start the lease-keeper process: %w", err)
	}
	end := f.run(signals, keeper)
	if end.Signaled() || end.ExitStatus() == killed || end.ExitStatus() > 128 {
		f.restoreTerminal()
	}
	switch {
	case end.Signaled():
		fmt.Fprintf(os.Stderr, "raftlease: the lease-keeper process, which renews the lease, was terminated by a signal (%v); the program is not running\n", end.Signal())
		if f.began && !f.over {
			orphaned(f.note)
		}
		os.Exit(killed)
	case f.endedBy(end.ExitStatus()):
		if os.Getpid() == 1 { // of a container, which no signal ends
			os.Exit(128 + int(f.asked))
		}
		signal.Reset(f.asked)
		_ = unix.Kill(os.Getpid(), f.asked) // so that a shell ends its loop, and systemd sees a stop and no failure
		select {}
	}
	os.Exit(end.ExitStatus())
	return nil, nil
}

// front is the process that the user has started.
type front struct {
	tree     tree
	link     *os.File // to the keeper
	terminal *os.File
	modes    *unix.Termios // of the terminal at the start
	began    bool          // the program has
	over     bool          // the program has ended
	asked    unix.Signal   // to end: by Ctrl-C, SIGTERM or SIGHUP; 0 if not
	note     []byte        // of Keeper.BeginWithNote; not nil from noteFollows on
}

// endedBy reports whether asked has ended the program, or the wait for its lease, with the exit
// code of the keeper.
func (f *front) endedBy(code int) bool {
	waited := !f.began && (f.asked == unix.SIGINT || code != 0)
	return f.asked != 0 && (waited || code == 128+int(f.asked))
}

// run returns how the keeper ended, when nothing is left of it and of the program.
func (f *front) run(signals <-chan os.Signal, keeper int) unix.WaitStatus {
	ended := make(chan unix.WaitStatus, 1)
	go func() {
		ended <- f.tree.reap(keeper, func(unix.Signal) {}, func(err error) { fmt.Fprintln(os.Stderr, "raftlease:", err) })
	}()
	messages := readMessages(f.link)
	for {
		select {
		case s := <-signals:
			f.signal(s.(syscall.Signal))
		case m, ok := <-messages:
			if ok {
				f.message(m)
			} else {
				messages = nil // the keeper is ending
			}
		case end := <-ended:
			return end
		}
	}
}

func (f *front) startKeeper() (pid int, err error) {
	program, err := os.Executable()
	if err != nil {
		return 0, err
	}
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	f.link = os.NewFile(uintptr(ends[0]), "link")
	defer unix.Close(ends[1])
	if _, err := unix.FcntlInt(uintptr(ends[1]), unix.F_SETFD, 0); err != nil {
		return 0, err
	}
	// Its name is another one, so that killall does not meet both.
	p, err := os.StartProcess(program, append([]string{keeperName}, os.Args[1:]...), &os.ProcAttr{
		Env:   append(os.Environ(), keeperVariable+"="+strconv.Itoa(ends[1])),
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
		Sys:   &syscall.SysProcAttr{Setpgid: true},
	})
	if err != nil {
		return 0, err
	}
	return p.Pid, nil
}

// signal passes a signal on, unless the program has got it too. Before the program
// has begun Ctrl-Z stops this process alone; the keeper then does not begin.
func (f *front) signal(s unix.Signal) {
	terminal := f.fromTerminal(s)
	if terminal && s == unix.SIGINT || s == unix.SIGTERM || s == unix.SIGHUP {
		f.asked = s
	}
	switch {
	case !f.began && s == unix.SIGTSTP:
		if continuable() {
			stop()
		}
	case !f.began || f.over || !terminal:
		f.send(byte(s))
	}
}

// fromTerminal reports whether s is taken for a key or a new size of the terminal,
// which sends them to the program as well. Nothing tells a signal that somebody sends
// to this process alone while it is in the foreground.
func (f *front) fromTerminal(s unix.Signal) bool {
	switch s {
	case unix.SIGINT, unix.SIGQUIT, unix.SIGTSTP, unix.SIGWINCH:
		return f.foreground()
	}
	return false
}

// foreground reports whether the group of this process has the terminal. A group from outside of
// a container has the number 0 here, and the program is not in it.
func (f *front) foreground() bool {
	if f.terminal == nil {
		return false
	}
	group, err := unix.IoctlGetInt(int(f.terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && group != 0 && group == unix.Getpgrp()
}

// restoreTerminal undoes what an editor has done to the terminal, which was killed.
func (f *front) restoreTerminal() {
	if f.modes != nil && f.foreground() {
		_ = unix.IoctlSetTermios(int(f.terminal.Fd()), unix.TCSETS, f.modes) // the terminal is gone otherwise
	}
}

// message carries out a message of the keeper: the program is about to begin, has ended,
// or was stopped by a signal.
func (f *front) message(m byte) {
	switch s := unix.Signal(m); {
	case m == begin:
		f.began = true
		f.send(begin)
	case m == noteFollows:
		f.note = []byte{}
	case f.note != nil && !f.began:
		f.note = append(f.note, m)
	case m == over:
		f.over = true
		if f.asked != 0 && f.asked != unix.SIGHUP { // which the program may have taken as a reload
			f.send(byte(f.asked))
		}
	case continuable():
		stop()
	case s == unix.SIGTTIN || s == unix.SIGTTOU: // as the kernel does with a group that nobody can continue
		f.send(byte(unix.SIGHUP))
		f.send(byte(unix.SIGCONT))
	case s == unix.SIGTSTP:
		f.send(byte(unix.SIGCONT))
	}
}

func (f *front) send(m byte) { _, _ = f.link.Write([]byte{m}) } // the keeper has ended otherwise

func stop() { _ = unix.Kill(os.Getpid(), unix.SIGSTOP) } // returns when this process is continued

// continuable reports whether a shell can continue this process: the kernel stops no
// group of which no member has a parent in another group of its session.
func continuable() bool {
	self, err := readProcess(strconv.Itoa(os.Getpid()))
	for p := self; err == nil && p.session == self.session; p, err = readProcess(strconv.Itoa(p.parent)) {
		if p.group != self.group {
			return true
		}
	}
	return false
}

// readMessages returns the messages from the other end of a link. They end with the
// process there.
func readMessages(link *os.File) <-chan byte {
	messages := make(chan byte)
	go func() {
		defer close(messages)
		m := make([]byte, 1)
		for n, err := link.Read(m); n == 1 && err == nil; n, err = link.Read(m) {
			messages <- m[0]
		}
	}()
	return messages
}
