package fullsize

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/poll"
	"github.com/raftlease/raftlease/test/process"
	"github.com/raftlease/raftlease/test/servers"
	"github.com/raftlease/raftlease/transport/secure"
)

var (
	tenants = flag.Int("fullsize.tenants", 0, "number of tenants in TestFullSize; 0 skips the test")
	// With 5,000 tenants, a night keeps two cores busy for about 15 s. The repair needs the rest to catch up.
	night = flag.Duration("fullsize.night", 30*time.Second, "time between two nights, in whole seconds; the test takes about 16 nights")
)

const (
	fullHistory = 8 // the results that a job's record keeps
	badNights   = 3

	// maxHealthyMiB limits the resident memory of a replica whose functions return at once. In a bad night, hundreds of runs
	// are in progress while their checkpoints wait for the store, and only the limit of the manifests applies.
	maxHealthyMiB = 200
)

var eventually = poll.Every(500*time.Millisecond, 5*time.Minute)

// Three replicas without disks go through a rollout, bad nights for a fifth of the tenants, a stop of all replicas and
// the repair. Every invoice is sent exactly once (G11, G12), within the memory limit of the shipped manifests.
func TestFullSize(t *testing.T) {
	if *tenants == 0 {
		t.Skip("slow: runs only with -fullsize.tenants; see make fullsize")
	}
	s := newService(t)
	defer s.logUsage()
	s.startAll()
	s.awaitNights(2)

	for i, old := range s.running {
		s.running[i] = s.start()
		s.awaitReady(s.running[i])
		s.stop(old)
	}
	s.logStep("the rollout has ended")
	s.awaitNights(fullHistory)
	s.wantMemoryBelow(maxHealthyMiB)

	s.must(os.WriteFile(s.config.OutageFile, nil, 0o600))
	eventually(t, "the bad nights", func() bool {
		return s.ledger.all(func(tenant, _, half int) bool { return half >= badNights || !hasBadNights(tenant) })
	})
	s.logStep("the bad nights have passed")

	s.stop(s.running...)
	s.logStep("all replicas have stopped")
	s.must(os.Remove(s.config.OutageFile))
	missed := time.Now().Truncate(*night).Add(*night)
	time.Sleep(time.Until(missed))
	s.startAll()
	if got, want := len(s.list("--state", "unfinished")), (*tenants+4)/5; got != want {
		t.Fatalf("after the stop, %d jobs have unfinished times, want %d", got, want)
	}

	s.command("rerun", "--prefix", "invoices/", "--unfinished")
	s.logStep("the reruns are requested")
	var missing []string
	eventually(t, "the missing invoices", func() bool {
		missing, _ = s.ledger.audit(missed)
		return len(missing) == 0
	}, func() { t.Logf("%d nights are missing, such as %s", len(missing), missing[0]) })
	var troubled []jobs.Status
	eventually(t, "the end of all problems", func() bool {
		troubled = slices.DeleteFunc(s.list(), func(job jobs.Status) bool { return len(job.Problems)+len(job.Unfinished) == 0 })
		return len(troubled) == 0
	}, func() { t.Logf("%d jobs have problems, such as %+v", len(troubled), troubled[0]) })
	s.logStep("the repair has ended")

	s.stop(s.running...)
	if _, repeated := s.ledger.audit(missed); len(repeated) > 0 {
		t.Errorf("%d nights were repeated, such as %s", len(repeated), repeated[0])
	}
	s.wantMemoryBelow(s.memoryLimitMiB)
}

// service is the test's view of the replicas.
type service struct {
	t              *testing.T
	began          time.Time
	program        string
	config         replica
	env            []string // what the manifests set for the Go runtime
	memoryLimitMiB int
	ledger         *ledger
	running        []*instance
	started        int

	mu       sync.Mutex
	peakKiB  int
	limits   map[string]cluster.Limit // the highest use of each that was used
	warnings map[string]string        // the latest of each kind
}

// instance is a started replica.
type instance struct {
	*process.Process
	addr  string
	ready atomic.Bool
}

var (
	manifestMemory  = regexp.MustCompile(`limits: \{memory: (\d+)Mi\}`)
	manifestRuntime = regexp.MustCompile(`name: (GO\w+),?\s+value: "?(\w+)`)
)

func newService(t *testing.T) *service {
	db := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres() })
	t.Cleanup(func() { db.Close() })
	s := &service{
		t: t, program: process.Build(t), began: time.Now(), ledger: newLedger(*tenants, *night),
		config: replica{DSN: db.DSN, Secret: secure.New(), Tenants: *tenants, Night: *night, OutageFile: filepath.Join(t.TempDir(), "outage")},
		limits: map[string]cluster.Limit{}, warnings: map[string]string{},
	}
	manifest, err := os.ReadFile("../../../deploy/kubernetes/deployment/deployment.yaml")
	s.must(err)
	limit := manifestMemory.FindSubmatch(manifest)
	if limit == nil {
		t.Fatal("the manifest has no memory limit")
	}
	s.memoryLimitMiB, err = strconv.Atoi(string(limit[1]))
	s.must(err)
	for _, m := range manifestRuntime.FindAllStringSubmatch(string(manifest), -1) {
		s.env = append(s.env, m[1]+"="+m[2])
	}
	return s
}

func (s *service) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// start starts a replica with an empty directory and a new address.
func (s *service) start() *instance {
	s.started++
	r := s.config
	r.ID, r.Dir, r.Listen = fmt.Sprint("billing-", s.started), s.t.TempDir(), loopback.Addr(s.t)
	cmd := process.Self(s.t, replicaVariable, r)
	cmd.Stderr, cmd.Env = nil, append(cmd.Env, s.env...)
	in := &instance{addr: r.Listen}
	in.Process = process.Options{OnLine: process.DecodeJSON(func(got report) {
		if got.Invoice != nil {
			s.ledger.add(*got.Invoice)
		}
		if got.Usage != nil {
			s.addUsage(*got.Usage)
			in.ready.Store(true)
		}
	})}.Start(s.t, cmd)
	return in
}

func (s *service) startAll() {
	s.running = []*instance{s.start(), s.start(), s.start()}
	for _, in := range s.running {
		s.awaitReady(in)
	}
	s.logStep("three replicas are ready")
}

func (s *service) awaitReady(in *instance) {
	eventually(s.t, "a ready replica", func() bool { return in.ready.Load() || in.Exited() })
	if in.Exited() {
		s.t.Fatal("a replica has exited")
	}
}

func (s *service) stop(replicas ...*instance) {
	for _, in := range replicas {
		in.Signal(syscall.SIGTERM)
	}
	for _, in := range replicas {
		in.WantExit(0)
	}
}

func (s *service) awaitNights(n int) {
	what := fmt.Sprint(n, " nights of every tenant")
	eventually(s.t, what, func() bool { return s.ledger.all(func(_, complete, _ int) bool { return complete >= n }) })
	s.logStep(what + " are billed")
}

// command runs "raftlease jobs", and returns its output.
func (s *service) command(args ...string) []byte {
	s.t.Helper()
	var addrs []string
	for _, in := range s.running {
		addrs = append(addrs, in.addr)
	}
	cmd := exec.Command(s.program, append([]string{"jobs", "--addr", strings.Join(addrs, ","), "--timeout", "1m"}, args...)...)
	var stderr strings.Builder
	cmd.Stderr, cmd.Env = &stderr, append(os.Environ(), "RAFTLEASE_SECRET="+s.config.Secret)
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%v: %v\n%s", cmd, err, &stderr)
	}
	return out
}

func (s *service) list(flags ...string) []jobs.Status {
	s.t.Helper()
	var result struct{ Jobs []jobs.Status }
	s.must(json.Unmarshal(s.command(append([]string{"list", "invoices/", "-o", "json"}, flags...)...), &result))
	return result.Jobs
}

func (s *service) addUsage(u usage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peakKiB = max(s.peakKiB, u.PeakKiB)
	for _, limit := range u.Limits {
		if limit.Used > s.limits[limit.Of].Used {
			s.limits[limit.Of] = limit
		}
	}
	for _, warning := range u.Warnings {
		s.warnings[warning.Kind] = warning.Text
	}
}

func (s *service) wantMemoryBelow(limitMiB int) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.peakKiB >= limitMiB<<10 {
		s.t.Errorf("a replica has used %d MiB, want less than %d", s.peakKiB>>10, limitMiB)
	}
}

func (s *service) logStep(what string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Logf("%3.0f s, %3d MiB: %s", time.Since(s.began).Seconds(), s.peakKiB>>10, what)
}

// logUsage logs the peak memory of any replica, and the highest use of each limit in samples that are a second apart.
func (s *service) logUsage() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Logf("resident memory: %d of %d MiB, with the environment %q", s.peakKiB>>10, s.memoryLimitMiB, s.env)
	for _, name := range slices.Sorted(maps.Keys(s.limits)) {
		s.t.Logf("%s: %d of %d", name, s.limits[name].Used, s.limits[name].Most)
	}
	for _, kind := range slices.Sorted(maps.Keys(s.warnings)) {
		s.t.Logf("warning: %s", s.warnings[kind])
	}
}
