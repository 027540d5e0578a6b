package badnight

import (
	"encoding/json"
	"flag"
	"fmt"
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

var enabled = flag.Bool("badnight", false, "run TestBadNight, which takes about two minutes for each store")

var eventually = poll.Every(2*time.Second, 3*time.Minute)

// All tenants fail half-way through three scheduled times, and the service misses a fourth. After one command, every
// invoice is sent exactly once, and no job has a problem that would keep an alert firing.
func TestBadNight(t *testing.T) {
	if !*enabled {
		t.Skip("slow: runs only with -badnight; see make badnight")
	}
	program := filepath.Join(t.TempDir(), "raftlease")
	if out, err := exec.Command("go", "build", "-o", program, "../../../cmd/raftlease").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	t.Run("raft", func(t *testing.T) {
		addrs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
		rehearse(t, replica{Founders: addrs}, program, "--addr="+strings.Join(addrs, ","))
	})
	t.Run("postgres", func(t *testing.T) {
		server := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres() })
		t.Cleanup(func() { server.Close() })
		rehearse(t, replica{DSN: server.DSN}, program, "--store="+server.DSN)
	})
}

func rehearse(t *testing.T, config replica, program, storeFlag string) {
	// A cron expression can have four times at uneven distances only within one minute. The long gap lets the first three fail.
	first := time.Now().Add(75 * time.Second).Truncate(time.Minute)
	fourth := first.Add(55 * time.Second)
	config.Dir, config.Schedule = t.TempDir(), "0,2,4,55 "+first.UTC().Format("4 15")+" * * *"
	s := &service{t: t, config: config, program: program, storeFlag: storeFlag, sent: map[invoice]int{}}

	stop := s.start(true)
	time.Sleep(time.Until(first))
	s.awaitAll("three failures", func(job jobs.Status) bool { return job.Counts.Failed >= 3 })
	stop()
	if time.Now().After(fourth) {
		t.Fatal("the machine is too slow: the service did not stop before the fourth time")
	}
	time.Sleep(time.Until(fourth.Add(time.Second)))
	stop = s.start(false)
	s.awaitAll("the missed time", func(job jobs.Status) bool { return job.Counts.Succeeded == 1 })

	if n := len(s.list("--state", "unfinished")); n != tenants {
		t.Fatalf("%d jobs have the problem unfinished, want %d", n, tenants)
	}
	repair := []string{"rerun", "--prefix", "invoices/", "--unfinished"}
	scope := fmt.Sprintf("%d unfinished times in %d of %[2]d", 3*tenants, tenants)
	s.command(scope, append(repair, "--dry-run")...)
	began := time.Now()
	s.command(scope, repair...)
	took := time.Since(began)
	s.command("", repair...) // while the reruns are in progress, as after an interruption
	s.awaitAll("the reruns", func(job jobs.Status) bool { return job.State == "idle" && len(job.Problems)+len(job.Unfinished) == 0 })
	t.Logf("the command took %v, and all problems had ended after %v", took, time.Since(began))
	s.command("Nothing was changed", repair...)
	stop()

	if want := tenants * 4 * invoicesPerTime; len(s.sent) != want {
		t.Errorf("%d different invoices were sent, want %d", len(s.sent), want)
	}
	for sent, n := range s.sent {
		if n != 1 {
			t.Fatalf("%+v was sent %d times", sent, n)
		}
	}
}

// service is the test's view of the three replicas.
type service struct {
	t                  *testing.T
	config             replica
	program, storeFlag string

	mu   sync.Mutex
	sent map[invoice]int
}

func (s *service) start(providerDown bool) (stop func()) {
	var running []*process.Process
	for i := range 3 {
		r := s.config
		r.Dir, r.ProviderDown = filepath.Join(r.Dir, fmt.Sprint("replica", i)), providerDown
		if r.DSN == "" {
			r.Listen = r.Founders[i]
		}
		cmd := process.Self(s.t, replicaVariable, r)
		cmd.Stderr = nil
		running = append(running, process.Options{OnLine: process.DecodeJSON(func(sent invoice) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.sent[sent]++
		})}.Start(s.t, cmd))
	}
	return func() {
		for _, p := range running {
			p.Signal(syscall.SIGTERM)
		}
		for _, p := range running {
			p.WantExit(0)
		}
	}
}

// command runs "raftlease jobs", checks that its output contains want, and returns the output.
func (s *service) command(want string, args ...string) []byte {
	s.t.Helper()
	cmd := exec.Command(s.program, append([]string{"jobs", s.storeFlag}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || !strings.Contains(string(out), want) {
		s.t.Fatalf("%v: %v, want the output %q\n%s%s", cmd, err, want, out, &stderr)
	}
	return out
}

func (s *service) list(flags ...string) []jobs.Status {
	s.t.Helper()
	var result struct{ Jobs []jobs.Status }
	if err := json.Unmarshal(s.command("", append([]string{"list", "invoices/", "-o", "json", "--timeout", "1m"}, flags...)...), &result); err != nil {
		s.t.Fatal(err)
	}
	return result.Jobs
}

// awaitAll waits until ok is true for the job of every tenant.
func (s *service) awaitAll(what string, ok func(jobs.Status) bool) {
	s.t.Helper()
	began := time.Now()
	var others []jobs.Status
	eventually(s.t, what, func() bool {
		all := s.list()
		others = slices.DeleteFunc(all, ok)
		return len(all) == tenants && len(others) == 0
	}, func() { s.t.Logf("%d jobs remain, such as %+v", len(others), others[:min(1, len(others))]) })
	s.t.Logf("waited %v for %s", time.Since(began).Round(time.Second), what)
}
