package supervise

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
)

// keeperVariable marks a process as the keeper. Its value lists file descriptors: the socket to the front, and the
// front's tripwire, which is 0 if it has none.
const keeperVariable = "RAFTLEASE_KEEPER_LINK"

// Each message between the front and the keeper is one byte: either a signal number or one of these constants.
const (
	msgBegin  = 0   // the keeper asks whether the program may start, and the front confirms
	msgExited = 255 // the keeper reports that the program has exited

	// msgNote starts the keeper's note (see Keeper.Begin), which ends at the next msgBegin. The note is UTF-8,
	// so it cannot contain the bytes msgNote and msgExited.
	msgNote = 254
)

// ownExecutable is the code of this process, even after an upgrade has replaced or removed its file.
const ownExecutable = "/proc/self/exe"

// logError reports err on stderr, and does not wait long for a blocked one.
func logError(err error) { fmt.Fprintln(text.NewLog(os.Stderr), "raftlease:", err) }

// forwardedSignals are the signals that the front forwards to the keeper.
var forwardedSignals = []os.Signal{
	unix.SIGINT, unix.SIGQUIT, unix.SIGTSTP, unix.SIGWINCH, // see fromTerminal
	unix.SIGTERM, unix.SIGHUP, unix.SIGUSR1, unix.SIGUSR2, unix.SIGCONT,
}

// Split re-executes the current command line as the keeper process, and returns the Keeper
// there. Everything before the call therefore runs twice.
//
// The original process becomes the front. There, Split returns only if the keeper cannot be started. Otherwise
// the front exits with the keeper's exit code. If a signal killed the keeper, the front's exit code is the argument
// killed. If the program was running at that time, the front first waits until all of the program's processes are dead,
// and then calls orphaned with the note that was passed to [Keeper.Begin].
func Split(killed int, orphaned func(note []byte)) (*Keeper, error) {
	var link int
	var wire sharedTripwire
	if _, err := fmt.Sscan(os.Getenv(keeperVariable), &link, &wire); err == nil {
		return newKeeper(link, wire)
	}
	if err := becomeSubreaper(); err != nil {
		return nil, err
	}
	signals := make(chan os.Signal, 16)
	for _, s := range forwardedSignals {
		if !signal.Ignored(s) { // respect nohup
			signal.Notify(signals, s)
		}
	}
	signal.Notify(make(chan os.Signal, 1), unix.SIGPIPE) // a closed stderr must not end this process
	f := front{}
	f.tree.markChildrenInherited()
	f.terminal, _ = os.Open("/dev/tty") // nil without a terminal
	if f.terminal != nil {
		f.terminalModes, _ = unix.IoctlGetTermios(int(f.terminal.Fd()), unix.TCGETS) // fails only if the terminal is gone
	}
	keeper, err := f.startKeeper()
	if err != nil {
		return nil, fmt.Errorf("start the lease-keeper process: %w", err)
	}
	status := f.run(signals, keeper)
	f.tripwire.disarm() // a killed keeper could not
	if status.Signaled() || status.ExitStatus() == killed || status.ExitStatus() > 128 {
		f.restoreTerminal()
	}
	switch {
	case status.Signaled():
		logError(fmt.Errorf("the lease-keeper process, which renews the lease, was terminated by a signal (%v); the program is not running", status.Signal()))
		if f.programStarted && !f.programExited {
			orphaned(f.note)
		}
		os.Exit(killed)
	case f.endedByStopSignal(status.ExitStatus()):
		if os.Getpid() == 1 { // in a container; the kernel does not deliver the signal to PID 1
			os.Exit(128 + int(f.stopSignal))
		}
		signal.Reset(f.stopSignal)
		// Die of the signal, so that a shell ends its loop, and systemd sees a stop and not a failure.
		_ = unix.Kill(os.Getpid(), f.stopSignal)
		select {}
	}
	os.Exit(status.ExitStatus())
	return nil, nil
}

// front is the process that the user started.
type front struct {
	tree           processTree
	conn           *os.File       // the socket to the keeper
	tripwire       sharedTripwire // kills this process group once the front and the keeper are both dead; may be 0
	terminal       *os.File
	terminalModes  *unix.Termios // the terminal's modes at the start
	programStarted bool          // the program has started
	programExited  bool          // the program has exited
	stopSignal     unix.Signal   // the last Ctrl-C, SIGTERM or SIGHUP, or 0
	note           []byte        // from Keeper.Begin; not nil after msgNote
}

// endedByStopSignal reports whether the keeper's exit code means that stopSignal ended the program or the wait
// for its lease.
func (f *front) endedByStopSignal(code int) bool {
	waited := !f.programStarted && (f.stopSignal == unix.SIGINT || code != 0)
	return f.stopSignal != 0 && (waited || code == 128+int(f.stopSignal))
}

// run relays signals and messages until the keeper, the program and all their descendants have exited. It returns the
// keeper's wait status.
func (f *front) run(signals <-chan os.Signal, keeper int) unix.WaitStatus {
	ended := make(chan unix.WaitStatus, 1)
	go func() {
		status, _ := f.tree.reap(keeper, func(unix.Signal) {}, logError)
		ended <- status
	}()
	messages := readMessages(f.conn)
	for {
		select {
		case s := <-signals:
			f.handleSignal(s.(syscall.Signal))
		case m, ok := <-messages:
			if ok {
				f.handleMessage(m)
			} else {
				messages = nil // the keeper is exiting
			}
		case end := <-ended:
			return end
		}
	}
}

func (f *front) startKeeper() (pid int, err error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	f.conn = os.NewFile(uintptr(ends[0]), "link")
	defer unix.Close(ends[1])
	if _, err := unix.FcntlInt(uintptr(ends[1]), unix.F_SETFD, 0); err != nil {
		return 0, err
	}
	// With a terminal, the program joins this process group. A group that another process leads may be a script's or the
	// shell's, and must not be killed.
	if f.terminal != nil && unix.Getpgrp() == os.Getpid() {
		f.tripwire, err = newSharedTripwire()
		if err != nil {
			return 0, err
		}
		defer f.tripwire.keepPrivate()
	}
	// The keeper has a different name, so that "killall raftlease" does not hit both processes.
	p, err := os.StartProcess(ownExecutable, append([]string{keeperName}, os.Args[1:]...), &os.ProcAttr{
		Env:   append(os.Environ(), fmt.Sprintf("%s=%d %d", keeperVariable, ends[1], f.tripwire)),
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
		Sys:   &syscall.SysProcAttr{Setpgid: true},
	})
	if err != nil {
		return 0, err
	}
	return p.Pid, nil
}

// handleSignal forwards a signal to the keeper process, unless the terminal has already sent it to the program. If the
// program has not started, Ctrl-Z suspends only the front process. The keeper then does not start the program until the
// front resumes.
func (f *front) handleSignal(s unix.Signal) {
	terminal := f.fromTerminal(s)
	if (terminal && s == unix.SIGINT) || s == unix.SIGTERM || s == unix.SIGHUP {
		f.stopSignal = s
	}
	switch {
	case !f.programStarted && s == unix.SIGTSTP:
		if canBeResumed() {
			suspendSelf()
		}
	case !f.programStarted || f.programExited || !terminal:
		f.send(byte(s))
	}
}

// fromTerminal reports whether s presumably came from a key press or a resize, which the terminal also sends to
// the program. A signal that is sent to this process alone while it is in the foreground looks the same.
func (f *front) fromTerminal(s unix.Signal) bool {
	switch s {
	case unix.SIGINT, unix.SIGQUIT, unix.SIGTSTP, unix.SIGWINCH:
		return f.inForeground()
	}
	return false
}

// inForeground reports whether this process's group is the terminal's foreground group. A group outside the
// container has the ID 0 here, and does not include the program.
func (f *front) inForeground() bool {
	if f.terminal == nil {
		return false
	}
	group, err := unix.IoctlGetInt(int(f.terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && group != 0 && group == unix.Getpgrp()
}

// restoreTerminal restores the terminal modes, which a killed program such as an editor may have left changed.
func (f *front) restoreTerminal() {
	if f.terminalModes != nil && f.inForeground() {
		_ = unix.IoctlSetTermios(int(f.terminal.Fd()), unix.TCSETS, f.terminalModes) // fails only if the terminal is gone
	}
}

// handleMessage handles a message from the keeper: the program is about to start, has exited, or was suspended
// by a signal.
func (f *front) handleMessage(m byte) {
	switch s := unix.Signal(m); {
	case m == msgBegin:
		f.programStarted = true
		f.send(msgBegin)
	case m == msgNote:
		f.note = []byte{}
	case f.note != nil && !f.programStarted:
		f.note = append(f.note, m)
	case m == msgExited:
		f.programExited = true
		if f.stopSignal != 0 && f.stopSignal != unix.SIGHUP { // the program may have treated SIGHUP as a reload
			f.send(byte(f.stopSignal))
		}
	case canBeResumed():
		// SIGTTIN and SIGTTOU suspend the whole process group, including this process. The message may therefore be
		// read only after "fg" has resumed the program. If this process suspended itself then, nothing would resume it.
		if hasSuspendedDescendant() {
			suspendSelf()
		}
	case s == unix.SIGTTIN || s == unix.SIGTTOU: // as the kernel does for an orphaned process group
		f.send(byte(unix.SIGHUP))
		f.send(byte(unix.SIGCONT))
	case s == unix.SIGTSTP:
		f.send(byte(unix.SIGCONT))
	}
}

func (f *front) send(m byte) { _, _ = f.conn.Write([]byte{m}) } // fails only if the keeper has exited

func suspendSelf() { _ = unix.Kill(os.Getpid(), unix.SIGSTOP) } // returns on SIGCONT

// canBeResumed reports whether a shell can resume this process. The kernel does not suspend an orphaned process
// group, in which no member has a parent in another group of the same session.
func canBeResumed() bool {
	self, err := readProcessStat(strconv.Itoa(os.Getpid()))
	for p := self; err == nil && p.session == self.session; p, err = readProcessStat(strconv.Itoa(p.parent)) {
		if p.group != self.group {
			return true
		}
	}
	return false
}

// readMessages returns the messages from the other end of conn. The channel closes when that process exits.
func readMessages(conn *os.File) <-chan byte {
	messages := make(chan byte)
	go func() {
		defer close(messages)
		m := make([]byte, 1)
		for n, err := conn.Read(m); n == 1 && err == nil; n, err = conn.Read(m) {
			messages <- m[0]
		}
	}()
	return messages
}
