package periods

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/poll"
	"github.com/raftlease/raftlease/test/process"
	"github.com/raftlease/raftlease/test/servers"
)

var enabled = flag.Bool("periods", false, "run the rehearsals, which take about two minutes together")

var eventually = poll.Every(500*time.Millisecond, 3*time.Minute)

// service is the test's view of the three replicas.
type service struct {
	t                  *testing.T
	config             replica
	program, storeFlag string
	running            [3]*process.Process

	mu      sync.Mutex
	started int                      // the number of processes that have reached their store
	handled map[string]map[int64]int // how often each job has handled each row
}

// onBothStores runs rehearse on Raft and on PostgreSQL, in parallel, with a service that has not started.
func onBothStores(t *testing.T, rehearse func(*testing.T, *service)) {
	if !*enabled {
		t.Skip("slow: runs only with -periods; see make periods")
	}
	t.Parallel()
	program := filepath.Join(t.TempDir(), "raftlease")
	if out, err := exec.Command("go", "build", "-o", program, "../../../cmd/raftlease").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	run := func(t *testing.T, config replica, storeFlag string) {
		config.Dir = t.TempDir()
		config.OutageFile = filepath.Join(config.Dir, "outage")
		rehearse(t, &service{t: t, config: config, program: program, storeFlag: storeFlag, handled: map[string]map[int64]int{}})
	}
	t.Run("raft", func(t *testing.T) {
		t.Parallel()
		addrs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
		run(t, replica{Founders: addrs}, "--addr="+strings.Join(addrs, ","))
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		server := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres() })
		t.Cleanup(func() { server.Close() })
		run(t, replica{DSN: server.DSN}, "--store="+server.DSN)
	})
}

// deploy replaces the given replicas with a release, all at once, and waits until they have reached the store.
func (s *service) deploy(version release, replicas ...int) {
	s.t.Helper()
	s.stop(replicas...)
	want := s.countStarted() + len(replicas)
	for _, i := range replicas {
		r := s.config
		r.release, r.Dir = version, filepath.Join(r.Dir, fmt.Sprint("replica", i))
		if r.DSN == "" {
			r.Listen = r.Founders[i]
		}
		cmd := process.Self(s.t, replicaVariable, r)
		cmd.Stderr = nil
		s.running[i] = process.Options{OnLine: process.DecodeJSON(s.record)}.Start(s.t, cmd)
	}
	eventually(s.t, "the replicas reach the store", func() bool { return s.countStarted() == want })
}

func (s *service) stop(replicas ...int) {
	s.t.Helper()
	replicas = slices.DeleteFunc(slices.Clone(replicas), func(i int) bool { return s.running[i] == nil })
	for _, i := range replicas {
		s.running[i].Signal(syscall.SIGTERM)
	}
	for _, i := range replicas {
		s.running[i].WantExit(0)
	}
}

func (s *service) record(e event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case e.Job == "":
		s.started++
	case s.handled[e.Job] == nil:
		s.handled[e.Job] = map[int64]int{e.Row: 1}
	default:
		s.handled[e.Job][e.Row]++
	}
}

func (s *service) countStarted() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.started
}

// rows returns the rows that a job has handled, in ascending order.
func (s *service) rows(job string) []int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.handled[job]))
}

// wantOnce checks that a job has handled each row from first through last exactly once, and no row twice.
func (s *service) wantOnce(job string, first, last int64) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	var lost, repeated []int64
	for row := first; row <= last; row++ {
		if s.handled[job][row] == 0 {
			lost = append(lost, row)
		}
	}
	for row, n := range s.handled[job] {
		if n > 1 {
			repeated = append(repeated, row)
		}
	}
	if len(lost)+len(repeated) > 0 {
		slices.Sort(repeated)
		s.t.Errorf("of the rows %d to %d, %s has lost %v and repeated %v", first, last, job, lost, repeated)
	}
}

// command runs "raftlease jobs", checks that its output contains want, and returns the output.
func (s *service) command(want string, args ...string) []byte {
	s.t.Helper()
	cmd := exec.Command(s.program, append([]string{"jobs", s.storeFlag, "--timeout", "1m"}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || !strings.Contains(string(out), want) {
		s.t.Fatalf("%v: %v, want the output %q\n%s%s", cmd, err, want, out, &stderr)
	}
	if want != "" {
		s.t.Logf("jobs %s: %s", strings.Join(args, " "), out)
	}
	return out
}

func (s *service) list(args ...string) []jobs.Status {
	s.t.Helper()
	var result struct{ Jobs []jobs.Status }
	if err := json.Unmarshal(s.command("", append([]string{"list", "-o", "json"}, args...)...), &result); err != nil {
		s.t.Fatal(err)
	}
	return result.Jobs
}

// await waits until ok has been true for n jobs that have a prefix.
func (s *service) await(what, prefix string, n int, ok func(jobs.Status) bool) {
	s.t.Helper()
	passed := map[string]bool{}
	eventually(s.t, what, func() bool {
		for _, job := range s.list(prefix) {
			if ok(job) {
				passed[job.Name] = true
			}
		}
		return len(passed) >= n
	}, func() { s.t.Logf("it was true only for %v:\n%s", passed, s.command("", "list", prefix)) })
}
