package manual_test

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

	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

var (
	cronFields            = regexp.MustCompile(`(?m)^(\S+ +){5}`)
	execStartPattern      = regexp.MustCompile(`(?m)^ExecStart=((?:.*\\\n)*.*)$`)
	secretFileFlagRemover = strings.NewReplacer(" --secret-file /etc/raftlease/secret", "") // loopback needs no secret
	cronJobPattern        = regexp.MustCompile(`raftlease run (\S+) --cron `)
	leasedProgramPattern  = regexp.MustCompile(`-- /usr/local/bin/(\w+)`) // a program that runs under a lease
)

// shell is a bash process that receives commands one at a time, as if a user typed them.
type shell struct {
	t                 testing.TB
	cmd               *exec.Cmd
	script            *os.File
	hosts             []string // loopback addresses that replace port 7400 of the documents' three machines
	testEnvReplacer   *strings.Replacer
	startedAt         time.Time
	oncePerDayOutputs []string // output that only one machine may print per day

	mu  sync.Mutex
	out strings.Builder // of all commands
}

func newShell(t testing.TB) *shell {
	t.Helper()
	dir := t.TempDir()
	s := &shell{t: t, startedAt: time.Now().UTC(), hosts: []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}}
	var names []string
	for i, addr := range s.hosts {
		names = append(names, fmt.Sprintf("127.0.0.1:%d", 7400+i), addr, fmt.Sprintf("host-%d:7400", i+1), addr)
		names = append(names, fmt.Sprintf(" %d", 7400+i), strings.Replace(addr, "127.0.0.1:", " ", 1))
	}
	names = append(names, "127.0.0.1:7490", loopback.Addr(t)) // the jobs page
	s.testEnvReplacer = strings.NewReplacer(append(names, ":$((port+80))", ":0", "/tmp/", dir+"/", "/etc/raftlease/", dir+"/", "/var/backups/", dir+"/", "/usr/local/bin/", dir+"/bin/")...)

	// Stand-ins for the programs that the documents call.
	s.writeScript(filepath.Join(dir, "bin", "raftlease"), "exec env "+clitest.RunMainVariable+"=1 "+os.Args[0]+` "$@"`)
	s.writeScript(filepath.Join(dir, "bin", "report"), "echo report begins")
	s.writeScript(filepath.Join(dir, "bin", "invoice"), "echo invoice begins")
	s.writeScript(filepath.Join(dir, "bin", "backup"), "echo backup begins")
	s.writeScript(filepath.Join(dir, "bin", "import"), "echo import begins")
	s.writeScript(filepath.Join(dir, "bin", "consume"), "[ $2 = 0 ] && echo consume begins; exec sleep 1000")
	s.writeScript(filepath.Join(dir, "bin", "poll"), "echo poll begins; exec sleep 1000")

	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	s.script = write
	s.cmd = exec.Command("bash", "-e", "/dev/fd/3") // not stdin, where a command could consume the following ones
	s.cmd.Dir = "../../../.."
	s.cmd.ExtraFiles = []*os.File{read}
	s.cmd.Stdout, s.cmd.Stderr = s, s
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	s.cmd.Env = append(os.Environ(), "TMPDIR="+dir, "GOPATH="+dir+"/go", "GOBIN=", "GOMODCACHE="+clitest.CommandOutput(t, "go", "env", "GOMODCACHE"))
	s.cmd.Env = append(s.cmd.Env, "RAFTLEASE_ADDR="+s.hosts[0]) // in place of the default
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	read.Close()
	t.Cleanup(func() { _ = syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL) })
	// Stop the programs first, because they need the nodes to release their leases.
	s.send(`trap 'for p in $(jobs -l | awk "/raftlease run / {print \$2}") $(jobs -p | tac); do kill $p 2>/dev/null && wait $p || :; done' EXIT`)
	return s
}

func (s *shell) writeScript(path, script string) {
	s.t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		s.t.Fatal(err)
	}
}

// Write implements io.Writer. It collects the output of all commands.
func (s *shell) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.Write(p)
}

func (s *shell) output() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.String()
}

// runBlock runs a code block from the documentation. A systemd unit or a crontab is the same on all machines, so
// runBlock runs it once for each simulated machine.
func (s *shell) runBlock(language, text string) {
	s.t.Helper()
	before := len(s.output())
	switch language {
	case "sh":
		s.send(s.testEnvReplacer.Replace(text))
	case "console":
		for line := range strings.Lines(text) {
			command, ok := strings.CutPrefix(line, "$ ")
			if !ok && !strings.HasPrefix(line, "  ") { // an indented line continues the command
				want, _, _ := strings.Cut(strings.Trim(line, "…\n"), "…")
				want = s.testEnvReplacer.Replace(want)
				s.waitFor(before, want)
				before += strings.Index(s.output()[before:], want) // the next line must come after this one
				continue
			}
			before = len(s.output())
			s.send(s.testEnvReplacer.Replace(command))
		}
	case "ini":
		for _, m := range execStartPattern.FindAllStringSubmatch(text, -1) {
			for i, addr := range s.hosts {
				command := secretFileFlagRemover.Replace(strings.ReplaceAll(m[1], " :7400", " "+addr))
				command = strings.ReplaceAll(command, "/var/lib/", fmt.Sprintf("/tmp/host-%d-", i+1))
				s.send(fmt.Sprintf("RAFTLEASE_ID=host-%d RAFTLEASE_ADDR=%s %s &", i+1, addr, s.testEnvReplacer.Replace(command)))
			}
			job := cronJobPattern.FindStringSubmatch(m[1])
			if job != nil && !strings.Contains(m[1], "--trigger-when-new") { // the test cannot wait for the scheduled time
				s.send(fmt.Sprintf("until raftlease jobs show %[1]s &>/dev/null; do sleep 0.1; done; raftlease jobs trigger %[1]s", job[1]))
			}
		}
	case "cron":
		for _, addr := range s.hosts {
			s.send("RAFTLEASE_ADDR=" + addr + " " + s.testEnvReplacer.Replace(cronFields.ReplaceAllString(text, "")))
		}
	}
	for _, m := range leasedProgramPattern.FindAllStringSubmatch(text, -1) {
		s.waitFor(before, m[1]+" begins")
		s.oncePerDayOutputs = append(s.oncePerDayOutputs, m[1]+" begins")
	}
}

func (s *shell) send(line string) {
	s.t.Helper()
	if _, err := fmt.Fprintln(s.script, strings.TrimSuffix(line, "\n")); err != nil {
		s.t.Fatalf("%s: %v\n%s", line, err, s.output())
	}
}

// waitFor waits until the output contains want after the byte offset before.
func (s *shell) waitFor(before int, want string) {
	s.t.Helper()
	printed := func() bool { return strings.Contains(s.output()[before:], want) }
	defer func() {
		if !printed() {
			s.t.Fatalf("the output lacks %q:\n%s", want, s.output())
		}
	}()
	clitest.WaitUntil(s.t, "the shell prints "+want, func() bool { return printed() || !clitest.IsAlive(s.cmd.Process.Pid) })
}

// finish waits for the last command, and stops the background jobs.
func (s *shell) finish() {
	s.t.Helper()
	s.send("echo The page ends.")
	s.waitFor(0, "The page ends.")
	for _, want := range s.oncePerDayOutputs {
		if n := strings.Count(s.output(), want); n != 1 && time.Now().UTC().Day() == s.startedAt.Day() {
			s.t.Errorf("%q on %d machines, want 1\n%s", want, n, s.output())
		}
	}
	s.script.Close()
	if err := s.cmd.Wait(); err != nil {
		s.t.Errorf("a command failed: %v\n%s", err, s.output())
	}
}
