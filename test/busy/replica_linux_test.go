package busy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/loopback"
)

// replicaEnv is the environment variable that makes the test binary run as a replica. Its value is the data
// directory, the replica's address and the founders.
const replicaEnv = "RAFTLEASE_TEST_REPLICA"

func TestMain(m *testing.M) {
	if spec := strings.Fields(os.Getenv(replicaEnv)); len(spec) > 0 {
		if err := runReplica(spec[0], spec[1], spec[2:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// runReplica runs a node with default settings and one job, and executes commands from standard input.
func runReplica(dir, listen string, founders []string) error {
	ctx := context.Background()
	node, err := raftlease.Open(raftlease.Config{ID: filepath.Base(dir), Dir: dir, Listen: listen, Cluster: raftlease.Founders(founders...)})
	if err != nil {
		return err
	}
	grants := make(chan lease.Grant, 1)
	go func() {
		err := lease.Run(ctx, node, lease.Job{Name: node.ID()}, func(ctx context.Context, g lease.Grant) error {
			grants <- g
			<-ctx.Done()
			return nil
		})
		fmt.Println("lost", err)
	}()
	g := <-grants
	fmt.Println("holds")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch command, argument, _ := strings.Cut(lines.Text(), " "); command {
		case "compute":
			n, _ := strconv.Atoi(argument)
			for range n {
				go spinForever()
			}
		case "renew":
			_, err := node.Renew(ctx, g, g.TTL)
			fmt.Println("renewed", err)
		case "status":
			s := node.Status()
			i := slices.IndexFunc(node.Metrics(), func(m raftlease.Metric) bool { return m.Name == "raftlease_scheduling_delay_seconds" })
			fmt.Println("status", s.State, s.Term, node.Metrics()[i].Value, g.Check())
		}
	}
	return nil
}

func spinForever() {
	for n := 0; ; n++ {
	}
}

// replica is a running process.
type replica struct {
	cmd         *exec.Cmd
	commands    io.Writer
	outputLines chan string

	mu  sync.Mutex
	log strings.Builder
}

func (r *replica) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(b)
}

func (r *replica) logText() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.String()
}

// startReplicas starts three replicas with the given number of processors each, and waits until each holds its
// lease.
func startReplicas(t testing.TB, processors int) []*replica {
	t.Helper()
	addrs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
	var all []*replica
	for i, addr := range addrs {
		r := &replica{cmd: exec.Command(os.Args[0]), outputLines: make(chan string, 100)}
		spec := strings.Join(append([]string{filepath.Join(t.TempDir(), fmt.Sprint("r", i)), addr}, addrs...), " ")
		r.cmd.Env = append(os.Environ(), replicaEnv+"="+spec, fmt.Sprint("GOMAXPROCS=", processors))
		r.cmd.Stderr, r.cmd.SysProcAttr = r, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		r.commands, _ = r.cmd.StdinPipe()
		out, _ := r.cmd.StdoutPipe()
		if err := r.cmd.Start(); err != nil {
			t.Fatal(err)
		}
		go func() {
			defer close(r.outputLines)
			for lines := bufio.NewScanner(out); lines.Scan(); {
				r.outputLines <- lines.Text()
			}
		}()
		t.Cleanup(func() {
			r.kill()
			if t.Failed() {
				t.Log(r.logText())
			}
		})
		all = append(all, r)
	}
	for _, r := range all {
		r.expectLine(t, "holds")
	}
	return all
}

func (r *replica) kill() {
	_ = r.cmd.Process.Kill()
	_ = r.cmd.Wait()
}

// expectLine reads the replica's next output line, which must start with word, and returns the fields after the first.
func (r *replica) expectLine(t testing.TB, word string) []string {
	t.Helper()
	select {
	case line := <-r.outputLines:
		if !strings.HasPrefix(line, word) {
			t.Fatalf("got %q, want %s", line, word)
		}
		return strings.Fields(line)[1:]
	case <-time.After(time.Minute):
		t.Fatalf("no line with %q within a minute", word)
		return nil
	}
}

// status returns the state, the term, the scheduling delay and the result of Grant.Check.
func (r *replica) status(t testing.TB) []string {
	t.Helper()
	fmt.Fprintln(r.commands, "status")
	return r.expectLine(t, "status")
}

// killLeader kills the replica that leads, and returns the others and the time of the kill.
func killLeader(t testing.TB, all []*replica) ([]*replica, time.Time) {
	t.Helper()
	for range 100 {
		if i := slices.IndexFunc(all, func(r *replica) bool { return r.status(t)[0] == "leader" }); i >= 0 {
			killed := time.Now()
			all[i].kill()
			return slices.Delete(slices.Clone(all), i, i+1), killed
		}
	}
	t.Fatal("no replica leads")
	return nil, time.Time{}
}

// limitCPU puts a replica into a new cgroup with a CPU quota. It skips the test unless it runs as root.
func (r *replica) limitCPU(t testing.TB, millicores int) {
	t.Helper()
	root, file := "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us"
	if _, err := os.Stat(root); err != nil {
		root, file = "/sys/fs/cgroup", "cpu.max"
	}
	group := filepath.Join(root, fmt.Sprint("raftlease-test-", r.cmd.Process.Pid))
	if err := os.Mkdir(group, 0o755); err != nil {
		t.Skipf("needs root and writable cgroups: %v", err)
	}
	t.Cleanup(func() {
		r.kill()
		os.Remove(group)
	})
	for name, value := range map[string]int{file: millicores * 100, "cgroup.procs": r.cmd.Process.Pid} { // the quota is in microseconds per period of 100 ms
		if err := os.WriteFile(filepath.Join(group, name), []byte(strconv.Itoa(value)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
