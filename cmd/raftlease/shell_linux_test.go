package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/test/loopback"
)

var (
	schedule  = regexp.MustCompile(`(?m)^(\S+ +){5}`)
	execStart = regexp.MustCompile(`(?m)^ExecStart=((?:.*\\\n)*.*)$`)
	systemd   = strings.NewReplacer(" --secret-file /etc/raftlease/secret", "") // on loopback there is none
	under     = regexp.MustCompile(`-- /usr/local/bin/(\w+)`)                   // a program under a lease
)

// shell is a bash that gets its commands one after the other, as from a person.
type shell struct {
	t      testing.TB
	cmd    *exec.Cmd
	script *os.File
	hosts  []string // addresses that stand for port 7400 of three machines
	local  *strings.Replacer
	began  time.Time
	once   []string // printed on one machine of all, on one day

	mu  sync.Mutex
	out strings.Builder // of all commands
}

func newShell(t testing.TB) *shell {
	t.Helper()
	dir := t.TempDir()
	s := &shell{t: t, began: time.Now().UTC(), hosts: []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}}
	var names []string
	for i, addr := range s.hosts {
		names = append(names, fmt.Sprintf("127.0.0.1:%d", 7400+i), addr, fmt.Sprintf("host-%d:7400", i+1), addr)
		names = append(names, fmt.Sprintf(" %d", 7400+i), strings.Replace(addr, "127.0.0.1:", " ", 1))
	}
	s.local = strings.NewReplacer(append(names, ":$((port+80))", ":0", "/tmp/", dir+"/", "/etc/raftlease/", dir+"/", "/var/backups/", dir+"/", "/usr/local/bin/", dir+"/bin/")...)

	// Under the race detector each process would sleep for a second before it ends.
	s.write(filepath.Join(dir, "bin", "raftlease"), "exec env "+asRaftlease+"=1 "+os.Args[0]+` "$@"`)
	s.write(filepath.Join(dir, "bin", "report"), "echo report begins")
	s.write(filepath.Join(dir, "bin", "import"), "echo import begins")
	s.write(filepath.Join(dir, "bin", "consume"), "[ $2 = 0 ] && echo consume begins; exec sleep 1000")
	s.write(filepath.Join(dir, "bin", "poll"), "echo poll begins; exec sleep 1000")

	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	s.script = write
	s.cmd = exec.Command("bash", "-e", "/dev/fd/3") // so that no command reads the next ones
	s.cmd.Dir = "../.."
	s.cmd.ExtraFiles = []*os.File{read}
	s.cmd.Stdout, s.cmd.Stderr = s, s
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	s.cmd.Env = append(os.Environ(), "TMPDIR="+dir, "GOPATH="+dir+"/go", "GOBIN=", "GOMODCACHE="+output(t, "go", "env", "GOMODCACHE"))
	s.cmd.Env = append(s.cmd.Env, "RAFTLEASE_ADDR="+s.hosts[0]) // in place of the default
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	read.Close()
	t.Cleanup(func() { _ = syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL) })
	// Programs first: they need the nodes to release their leases.
	s.feed(`trap 'for p in $(jobs -l | awk "/raftlease run / {print \$2}") $(jobs -p | tac); do kill $p 2>/dev/null && wait $p || :; done' EXIT`)
	return s
}

func (s *shell) write(path, script string) {
	s.t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		s.t.Fatal(err)
	}
}

func output(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

// Write implements io.Writer for all that the commands print.
func (s *shell) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.Write(p)
}

func (s *shell) printed() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.String()
}

// block carries out a block of a page. Units and crontabs are the same on all
// machines, so they are carried out for each.
func (s *shell) block(language, text string) {
	s.t.Helper()
	before := len(s.printed())
	switch language {
	case "sh":
		s.feed(s.local.Replace(text))
	case "console":
		for line := range strings.Lines(text) {
			command, ok := strings.CutPrefix(line, "$ ")
			if !ok && !strings.HasPrefix(line, "  ") { // else the command goes on
				want, _, _ := strings.Cut(strings.Trim(line, "…\n"), "…")
				want = s.local.Replace(want)
				s.waitFor(before, want)
				before += strings.Index(s.printed()[before:], want) // the next line comes after it
				continue
			}
			before = len(s.printed())
			s.feed(s.local.Replace(command))
		}
	case "ini":
		for _, m := range execStart.FindAllStringSubmatch(text, -1) {
			for i, addr := range s.hosts {
				command := systemd.Replace(strings.ReplaceAll(m[1], " :7400", " "+addr))
				command = strings.ReplaceAll(command, "/var/lib/", fmt.Sprintf("/tmp/host-%d-", i+1))
				s.feed(fmt.Sprintf("RAFTLEASE_ID=host-%d RAFTLEASE_ADDR=%s %s &", i+1, addr, s.local.Replace(command)))
			}
		}
	case "cron":
		for _, addr := range s.hosts {
			s.feed("RAFTLEASE_ADDR=" + addr + " " + s.local.Replace(schedule.ReplaceAllString(text, "")))
		}
	}
	for _, m := range under.FindAllStringSubmatch(text, -1) {
		s.waitFor(before, m[1]+" begins")
		s.once = append(s.once, m[1]+" begins")
	}
}

func (s *shell) feed(line string) {
	s.t.Helper()
	if _, err := fmt.Fprintln(s.script, strings.TrimSuffix(line, "\n")); err != nil {
		s.t.Fatalf("%s: %v\n%s", line, err, s.printed())
	}
}

// waitFor waits until want was printed after the first so many bytes.
func (s *shell) waitFor(before int, want string) {
	s.t.Helper()
	for end := time.Now().Add(patience); !strings.Contains(s.printed()[before:], want); <-time.After(5 * time.Millisecond) {
		if time.Now().After(end) || !alive(s.cmd.Process.Pid) {
			s.t.Fatalf("%q was not printed, but\n%s", want, s.printed())
		}
	}
}

// end waits for the last command, and ends those in the background.
func (s *shell) end() {
	s.t.Helper()
	s.feed("echo The page ends.")
	s.waitFor(0, "The page ends.")
	for _, want := range s.once {
		if n := strings.Count(s.printed(), want); n != 1 && time.Now().UTC().Day() == s.began.Day() {
			s.t.Errorf("%q on %d machines, want 1\n%s", want, n, s.printed())
		}
	}
	s.script.Close()
	if err := s.cmd.Wait(); err != nil {
		s.t.Errorf("a command: %v\n%s", err, s.printed())
	}
}
