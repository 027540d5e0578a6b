package run_test

// This file shows what the program inherits, and that the kernel ends it when no supervisor can.

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/transport/secure"
)

// runModes has the arguments for each way in which the command starts a program.
var runModes = map[string][]string{
	"plain":  {"job"},
	"cron":   {"job", "--cron", "@every 1s"},
	"shards": {"--shards", "job", "--count", "1"},
}

// inEachMode runs test in parallel for each of runModes.
func inEachMode(t *testing.T, test func(t *testing.T, args []string)) {
	clitest.SkipIfShort(t, "waits for a scheduled time and for a shard")
	t.Parallel()
	for name, args := range runModes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, args)
		})
	}
}

// workerScript starts a worker that ignores SIGTERM and SIGHUP, and prints its own PID and then the worker's.
const workerScript = `trap "" TERM HUP; echo $$; sleep 1000 & echo $!; wait`

// freezeSupervisors suspends all processes between front and program, and returns them. None of them can then react to
// the death of another.
func freezeSupervisors(t *testing.T, front, program int) (supervisors []int) {
	for pid := front; pid != program; pid = childOf(t, pid) {
		if pid == 0 {
			t.Fatal("the program has exited")
		}
		supervisors = append(supervisors, pid)
	}
	// A supervisor that waits for its child has armed the kernel, which it does just after the child has started.
	clitest.WaitUntil(t, "the program's parent waits for it", func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/wchan", supervisors[len(supervisors)-1]))
		return slices.ContainsFunc(threads, func(path string) bool {
			function, _ := os.ReadFile(path) // the thread may have exited
			return string(function) == "do_wait"
		})
	})
	wantNoSharedTripwire(t, supervisors)
	signalAll(t, supervisors, syscall.SIGSTOP)
	return supervisors
}

// wantNoSharedTripwire checks that no two processes hold the same armed pipe. If they died together, the kernel would
// sometimes kill nothing, which is too rare for a test to wait for.
func wantNoSharedTripwire(t *testing.T, pids []int) {
	t.Helper()
	holders := map[string]int{}
	for _, pid := range pids {
		paths, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, path := range paths {
			file, _ := os.Readlink(path) // the descriptor may have been closed
			info, _ := os.ReadFile(strings.Replace(path, "/fd/", "/fdinfo/", 1))
			var position, flags int
			if _, err := fmt.Sscanf(string(info), "pos: %d\nflags: %o", &position, &flags); err != nil || flags&syscall.O_ASYNC == 0 {
				continue
			}
			if other, ok := holders[file]; ok && other != pid {
				t.Errorf("the processes %d and %d both hold the armed %s", other, pid, file)
			}
			holders[file] = pid
		}
	}
}

func signalAll(t *testing.T, pids []int, s syscall.Signal) {
	for _, pid := range pids {
		if err := signalPID(pid, s); err != nil && clitest.IsAlive(pid) {
			t.Fatal(err)
		}
	}
}

func TestRun_KernelEndsTheProgramOfKilledSupervisors(t *testing.T) {
	inEachMode(t, func(t *testing.T, args []string) {
		r := startRun(t, slices.Concat(args, []string{"--addr", clitest.OpenSingleNode(t), "--", "sh", "-c", workerScript})...)
		program, worker := r.ReadPID(), r.ReadPID()
		supervisors := freezeSupervisors(t, r.Cmd.Process.Pid, program)
		slices.Reverse(supervisors) // the kernel would resume a suspended child whose parent dies
		signalAll(t, supervisors, syscall.SIGKILL)
		waitForDeath(t, "the worker", worker)
	})
}

func TestRun_KernelEndsTheProgramOfFrozenSupervisors(t *testing.T) {
	inEachMode(t, func(t *testing.T, args []string) {
		r := startRun(t, slices.Concat(args, []string{"--addr", clitest.OpenSingleNode(t), "--ttl", "5s", "--", "sh", "-c", workerScript})...)
		program, worker := r.ReadPID(), r.ReadPID()
		supervisors := freezeSupervisors(t, r.Cmd.Process.Pid, program)
		waitForDeath(t, "the worker", worker)
		signalAll(t, supervisors, syscall.SIGCONT)
		r.WantExit(cli.ExitLost, keeperKilledMessage)
	})
}

// With a terminal, the program shares the process group of the command. The rest of the pipeline survives a killed keeper.
func TestTerminal_KernelEndsTheProgramOfKilledSupervisors(t *testing.T) {
	t.Parallel()
	tty := openTerminal(t, clitest.OpenSingleNode(t))
	start := func(name string) (front, program, worker int) {
		tty.send(fmt.Sprintf("%s run %s --ttl 1h -- sh -c 'echo fr''ont %s; %s' | cat; echo co''des ${PIPESTATUS[@]}\n",
			os.Args[0], name, frontPIDExpression, workerScript))
		tty.expect("front ")
		for _, pid := range []*int{&front, &program, &worker} {
			*pid, _ = strconv.Atoi(tty.expect("\r\n")) // signalPID refuses 0
		}
		return front, program, worker
	}
	front, _, _ := start("first")
	signalAll(t, []int{childOf(t, front)}, syscall.SIGKILL)
	tty.expect("codes 74 0")

	front, program, worker := start("second")
	supervisors := freezeSupervisors(t, front, program)
	slices.Reverse(supervisors)
	signalAll(t, supervisors, syscall.SIGKILL)
	waitForDeath(t, "the worker", worker)
}

// The program gets the command's descriptors and environment, but none that the command has added for itself.
func TestRun_ProgramInheritsWhatTheCommandHasInherited(t *testing.T) {
	inEachMode(t, func(t *testing.T, args []string) {
		secret, dir := secure.New(), t.TempDir()
		const script = `for fd in 3 4 5 6; do echo "descriptor $fd" >&$fd; done; env; (ls /proc/$$/fd >after); echo >done; exec sleep 1000`
		const redirect = `exec </dev/null >>seen 2>log 3>>seen 4>>seen 5>>seen 6>>seen; (ls /proc/$$/fd >before); exec "$@"`
		run := clitest.NewCmd(t, slices.Concat([]string{"run"}, args, []string{
			"--addr", clitest.OpenNodeWithSecret(t, secret), "--secret-file", clitest.WriteTempFile(t, "secret", secret, 0o600), "--", "sh", "-c", script,
		})...)
		shell := exec.Command("sh", append([]string{"-c", redirect, "sh"}, run.Args...)...)
		shell.Dir, shell.Env = dir, append(run.Env, "INHERITED=yes")
		command := process.Start(t, shell)
		awaitFile(t, filepath.Join(dir, "done"))
		command.Signal(syscall.SIGTERM)
		command.Wait()

		read := func(name string) string { return clitest.CommandOutput(t, "cat", filepath.Join(dir, name)) }
		if before, after := read("before"), read("after"); after != before {
			t.Errorf("the program has the descriptors %q, want %q", after, before)
		}
		seen := read("seen")
		for text, want := range map[string]bool{
			"descriptor 3\ndescriptor 4\ndescriptor 5\ndescriptor 6\n": true, "INHERITED=yes": true,
			secret: false, "_LINK=": false,
		} {
			if strings.Contains(seen, text) != want {
				t.Errorf("the program sees %q: %t, want %t", text, !want, want)
			}
		}
	})
}
