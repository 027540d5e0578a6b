package main

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// terminal is a terminal with an interactive shell, in which raftlease is this
// program.
type terminal struct {
	t     testing.TB
	keys  *os.File
	shell *exec.Cmd

	mu   sync.Mutex
	text string // that nobody has waited for yet
	all  string
}

func openTerminal(t testing.TB, addr string) *terminal {
	t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	keys := os.NewFile(uintptr(fd), "terminal")
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	screen, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	x := &terminal{t: t, keys: keys, shell: exec.Command("bash", "--norc", "--noprofile", "-i")}
	x.shell.Stdin, x.shell.Stdout, x.shell.Stderr = screen, screen, screen
	x.shell.Env = append(os.Environ(), asRaftlease+"=1", "RAFTLEASE_ADDR="+addr, "PS1=$ ", "HISTFILE=", "TERM=dumb")
	x.shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := x.shell.Start(); err != nil {
		t.Fatal(err)
	}
	go x.watch()
	t.Cleanup(func() {
		keys.Close() // the terminal goes away
		_ = x.shell.Wait()
		if t.Failed() {
			x.mu.Lock()
			defer x.mu.Unlock()
			t.Logf("the terminal showed:\n%s", x.all)
		}
	})
	x.types("stty -echo; raftlease() { " + os.Args[0] + ` "$@"; }; echo pre''pared` + "\n")
	x.shows("prepared")
	return x
}

func (x *terminal) watch() {
	b := make([]byte, 4096)
	for {
		n, err := x.keys.Read(b)
		if err != nil {
			return
		}
		x.mu.Lock()
		x.text += string(b[:n])
		x.all += string(b[:n])
		x.mu.Unlock()
	}
}

func (x *terminal) types(keys string) {
	x.t.Helper()
	if _, err := x.keys.WriteString(keys); err != nil {
		x.t.Fatal(err)
	}
}

// shows waits for a text, behind the one that was waited for before. It returns what
// is between them.
func (x *terminal) shows(text string) (before string) {
	x.t.Helper()
	for end := time.Now().Add(patience); ; <-time.After(5 * time.Millisecond) {
		x.mu.Lock()
		before, after, found := strings.Cut(x.text, text)
		if found {
			x.text = after
		}
		x.mu.Unlock()
		if found {
			return before
		}
		if time.Now().After(end) {
			x.t.Fatalf("the terminal does not show %q", text)
		}
	}
}

const ctrlC, ctrlZ = "\x03", "\x1a"

func TestTerminal_TheProgramReads(t *testing.T) {
	t.Parallel()
	x := openTerminal(t, oneNode(t))
	x.types("raftlease run x -- sh -c 'echo ready; read a; echo got $a'\n")
	x.shows("ready")
	x.types("this\n")
	x.shows("got this")
	x.types("raftlease run x -- sh -c 'echo ready; stty size; read a; echo got $a' | cat; echo code ${PIPESTATUS[0]}\n")
	x.shows("ready")
	x.types("that\n")
	x.shows("got that")
	x.shows("code 0")
}

func TestTerminal_AnInteractiveShell(t *testing.T) {
	t.Parallel()
	x := openTerminal(t, oneNode(t))
	x.types("PS1='inner ' raftlease run x -- bash --norc --noprofile -i; echo code $?\n")
	x.shows("inner ")
	x.types("sh -c 'echo begins; read a; echo read $a'\n")
	x.shows("begins")
	x.types(ctrlZ)
	x.shows("Stopped")
	x.types("fg\nthis\n")
	x.shows("read this")
	x.types("echo of ${RAFTLEASE_NAME}, $((RAFTLEASE_TOKEN > 0)); exit 7\n")
	x.shows("of x, 1")
	x.shows("code 7")
	x.types("echo the outer one\n")
	x.shows("the outer one")
}

func TestTerminal_CtrlC(t *testing.T) {
	x := openTerminal(t, oneNode(t))
	x.types("raftlease run x -- sh -c 'echo ready; exec sleep 1000'\n")
	x.shows("ready")
	x.types(ctrlC)
	x.shows("$ ")
	x.types("echo code $?\n")
	x.shows("code 130")
	// A program gets it once, and may go on.
	x.types(`raftlease run x -- bash -c 'trap "echo caught" INT; echo ready; for i in {1..50}; do sleep 0.02; done; echo end'; echo code $?` + "\n")
	x.shows("ready")
	x.types(ctrlC)
	if n := strings.Count(x.shows("end"), "caught"); n != 1 {
		t.Errorf("the program got Ctrl-C %d times", n)
	}
	x.shows("code 0")
	// It ends the wait of --at-least, whether the program has ended by then or not.
	x.types("raftlease run x --at-least 1h -- echo ready\n")
	x.shows("ready")
	x.types(ctrlC)
	x.shows("$ ")
}

func TestTerminal_CtrlZ(t *testing.T) {
	const ttl = 1500 * time.Millisecond
	addr := oneNode(t)
	x := openTerminal(t, addr)
	x.types("raftlease run x --ttl " + ttl.String() + " -- sh -c 'echo pid $$.; read a; echo got $a'\n")
	x.shows("pid ")
	x.types(ctrlZ)
	x.shows("Stopped")
	// The lease is kept.
	command(t, nil, "acquire", "x", "--addr", addr, "--owner", "y", "--wait", (2*ttl).String()).want(t, exitHeld)
	x.types("fg\non\n")
	x.shows("got on")
	x.types("raftlease run x -- sh -c 'read a; echo got $a' &\n")
	x.types("until jobs | grep Stopped; do sleep 0.05; done\n")
	x.shows("Stopped")
	x.types("fg\nagain\n")
	x.shows("got again")
}

// A command that is stopped while it waits does not begin.
func TestTerminal_CtrlZWhileItWaits(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	x := openTerminal(t, addr)
	token := acquire(t, map[string]string{"RAFTLEASE_ADDR": addr}, "x", "y")
	x.types("raftlease run x --owner z -- echo begins\n")
	for command(t, nil, "handover", "x", "--to", "z", "--wait", "1s", "--addr", addr).code == exitUsage { // until it waits
	}
	x.types(ctrlZ)
	x.shows("Stopped")
	command(t, nil, "release", "x", "--addr", addr, "--owner", "y", "--token", token).want(t, exitDone)
	command(t, nil, "acquire", "x", "--addr", addr, "--owner", "y", "--wait", "1s").want(t, exitHeld, `held by "z/`)
	x.types("echo not yet\n")
	if strings.Contains(x.shows("not yet"), "begins") {
		t.Error("the program began while the command was stopped")
	}
	x.types("fg\n")
	x.shows("begins")
	x.types("raftlease run x -- sleep 1000\n")
}

func TestTerminal_GoesAway(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	x := openTerminal(t, addr)
	x.types("raftlease run x -- sh -c 'sleep 1000 & echo pid $!.; wait'\n")
	x.shows("pid ")
	pid, err := strconv.Atoi(x.shows("."))
	if err != nil {
		t.Fatal(err)
	}
	x.keys.Close()
	command(t, nil, "acquire", "x", "--addr", addr, "--owner", "y", "--wait", "10s").want(t, exitDone)
	if alive(pid) {
		t.Error("the program works beside the next holder")
	}
}

// Without a shell that could continue it, nothing is stopped, as in a window of its own.
func TestTerminal_CtrlZWithoutAShell(t *testing.T) {
	t.Parallel()
	x := openTerminal(t, oneNode(t))
	x.types("exec " + os.Args[0] + " run x -- sh -c 'echo ready; read a; echo got $a; read a'\n")
	x.shows("ready")
	x.types(ctrlZ)
	x.types("this\n")
	x.shows("got this")
}

func TestTerminal_TheProgramIsKilled(t *testing.T) {
	t.Parallel()
	x := openTerminal(t, oneNode(t))
	x.types("raftlease run x -- sh -c 'stty -icanon; kill -9 $$'; stty -a\n")
	if got := x.shows("echoprt"); strings.Contains(got, "-icanon") {
		t.Errorf("the terminal stays as the program has left it: %s", got)
	}
}

// In a container the command may be process 1, which no signal ends, and have come from outside, so that
// the terminal does not send Ctrl-C to the program.
func TestTerminal_CtrlCInAContainer(t *testing.T) {
	t.Parallel()
	const inside = "unshare --pid --fork --mount-proc "
	if err := exec.Command("sh", "-c", inside+"true").Run(); err != nil {
		t.Skip("no container here: ", err)
	}
	x := openTerminal(t, oneNode(t))
	x.types(inside + os.Args[0] + " run x -- sh -c 'echo ready; exec sleep 1000'; echo code $?\n")
	x.shows("ready")
	x.types(ctrlC)
	x.shows("code 130")
}

func TestTerminal_Top(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	x := openTerminal(t, addr)
	for _, end := range []string{"q", ctrlC} {
		x.types("raftlease top; echo code $?\n")
		x.shows("1 of 1 voters is up")
		command(t, map[string]string{"RAFTLEASE_ADDR": addr}, "acquire", fmt.Sprintf("job-%d", end[0]), "--owner", "x", "--ttl", "1h").want(t, exitDone)
		x.shows(fmt.Sprintf("job-%d", end[0])) // without a key
		x.types(end)
		x.shows("code 0")
		x.types("stty -a\n") // which is as it was
		x.shows(" icanon")
	}
}
