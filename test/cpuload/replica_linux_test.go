package cpuload

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/lease"
)

// replicaEnv is the environment variable that makes the test binary run as a replica.
const replicaEnv = "RAFTLEASE_TEST_REPLICA"

type replicaSpec struct {
	Dir, Listen string
	Founders    []string
}

func TestMain(m *testing.M) {
	process.RunIfChild(replicaEnv, runReplica)
	m.Run()
}

// runReplica runs a node with default settings and one job, and executes commands from standard input.
func runReplica(s replicaSpec) error {
	ctx := context.Background()
	node, err := raftlease.Open(raftlease.Config{ID: filepath.Base(s.Dir), Dir: s.Dir, Listen: s.Listen, Cluster: raftlease.Founders(s.Founders...)})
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
type replica struct{ *process.Dialog }

// startReplicas starts three replicas with the given number of processors each, and waits until each holds its
// lease.
func startReplicas(t testing.TB, processors int) []*replica {
	t.Helper()
	addrs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
	var all []*replica
	for i, addr := range addrs {
		cmd := process.Self(t, replicaEnv, replicaSpec{filepath.Join(t.TempDir(), fmt.Sprint("r", i)), addr, addrs})
		cmd.Env = append(cmd.Env, fmt.Sprint("GOMAXPROCS=", processors))
		cmd.Stderr = nil // the tests read the log
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		all = append(all, &replica{process.StartDialog(t, cmd)})
	}
	for _, r := range all {
		r.expectLine(t, "holds")
	}
	return all
}

// expectLine reads the replica's next output line, which must start with word, and returns the fields after the first.
func (r *replica) expectLine(t testing.TB, word string) []string {
	t.Helper()
	line, err := r.ReadLine()
	if !strings.HasPrefix(string(line), word) {
		t.Fatalf("got %q, %v; want %s", line, err, word)
	}
	return strings.Fields(string(line))[1:]
}

// status returns the state, the term, the scheduling delay and the result of Grant.Check.
func (r *replica) status(t testing.TB) []string {
	t.Helper()
	fmt.Fprintln(r.Stdin, "status")
	return r.expectLine(t, "status")
}

// killLeader kills the replica that leads, and returns the others and the time of the kill.
func killLeader(t testing.TB, all []*replica) ([]*replica, time.Time) {
	t.Helper()
	for range 100 {
		if i := slices.IndexFunc(all, func(r *replica) bool { return r.status(t)[0] == "leader" }); i >= 0 {
			killed := time.Now()
			all[i].Kill()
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
	group := filepath.Join(root, fmt.Sprint("raftlease-test-", r.PID()))
	if err := os.Mkdir(group, 0o755); err != nil {
		t.Skipf("needs root and writable cgroups: %v", err)
	}
	t.Cleanup(func() {
		r.Kill()
		os.Remove(group)
	})
	for name, value := range map[string]int{file: millicores * 100, "cgroup.procs": r.PID()} { // the quota is in microseconds per period of 100 ms
		if err := os.WriteFile(filepath.Join(group, name), []byte(strconv.Itoa(value)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
