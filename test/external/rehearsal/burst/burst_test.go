package burst

import (
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
)

const workingTree = "working-tree"

var (
	releases  = flag.String("burst.releases", "", "comma-separated commits to compare with; empty skips TestBurst_IsNoWorseThanARelease")
	candidate = flag.String("burst.candidate", workingTree, "the commit to judge")
	maxTrials = flag.Int("burst.parallel", 12, "number of trials at a time; they mostly wait")
)

const (
	firstRounds = 3 // the trials of each build in each scenario
	extraRounds = 6 // further ones, if the candidate looks worse

	// The time that the replicas get to register their jobs. It doubles if the machine is too slow.
	minLead, maxLead = 6 * time.Second, 48 * time.Second
)

// sharedPackages are copied from the working tree into a release, so that all builds run the same program.
var sharedPackages = []string{
	"test/external/rehearsal/burst", "test/external/rehearsal/rig", "internal/testkit/relay", "internal/testkit/loopback", "internal/testkit/poll", "internal/testkit/process", "internal/testkit/servers",
}

// No fault in a burst costs the candidate clearly more than it costs a release, on either store.
func TestBurst_IsNoWorseThanARelease(t *testing.T) {
	if *releases == "" {
		t.Skip("slow: runs only with -burst.releases; see make regressions")
	}
	c := &comparison{
		t: t, server: rig.Postgres(t, "fsync=off", fmt.Sprint("max_connections=", 100+50**maxTrials)),
		running: make(chan struct{}, max(*maxTrials, 1)),
	}
	for commit := range strings.SplitSeq(*candidate+","+*releases, ",") {
		c.builds = append(c.builds, buildCommit(t, commit))
	}
	scenarios := newScenarios()
	var all sync.WaitGroup
	for _, s := range scenarios {
		s.samples = make([]sample, len(c.builds))
		all.Go(func() { c.runScenario(s) })
	}
	all.Wait()
	t.Log("mean (maximum) per trial:")
	for _, s := range scenarios {
		c.judge(s)
	}
}

// build is the program of the replicas for one version of the library.
type build struct{ name, binary string }

func buildCommit(t *testing.T, commit string) build {
	if commit == workingTree {
		return build{commit, os.Args[0]}
	}
	source := rig.CheckOut(t, commit)
	for _, pkg := range sharedPackages {
		rig.Must(t, os.RemoveAll(filepath.Join(source, pkg)))
		rig.Must(t, os.CopyFS(filepath.Join(source, pkg), os.DirFS(filepath.Join(rig.Repository, pkg))))
	}
	b := build{commit, filepath.Join(source, "burst.test")}
	rig.Execute(t, "go", "-C", source, "test", "-trimpath", "-vet=off", "-c", "-o", b.binary, "./test/external/rehearsal/burst")
	return b
}

// comparison runs trials concurrently, and staggers their phases that need the CPU.
type comparison struct {
	t           *testing.T
	server      *servers.Server
	builds      []build       // the candidate, and then the releases
	running     chan struct{} // a semaphore for trials
	registering sync.Mutex    // lets one trial start at a time, so a slow machine gets fewer

	mu      sync.Mutex // also guards the samples
	lastDue time.Time
}

// runScenario samples all builds, and then again the candidate and the releases beside which it looks worse.
func (c *comparison) runScenario(s *scenario) {
	var builds []int
	for i := range c.builds {
		builds = append(builds, i)
	}
	c.runRounds(s, firstRounds, builds)
	builds = slices.DeleteFunc(builds, func(i int) bool { return i > 0 && len(s.findWorse(i, margin.isExceeded)) == 0 })
	hasFailed := slices.ContainsFunc(s.samples[0], func(d damage) bool { return s.checkPromises(d) != nil })
	if len(builds) > 1 && !hasFailed {
		c.runRounds(s, extraRounds, builds)
	}
}

// runRounds adds trials to the samples of s. The builds take turns, so that other load on the machine affects them alike.
func (c *comparison) runRounds(s *scenario, rounds int, builds []int) {
	var trials sync.WaitGroup
	defer trials.Wait()
	for range rounds {
		for _, i := range builds {
			b := c.builds[i]
			c.running <- struct{}{}
			trials.Go(func() {
				defer func() { <-c.running }()
				c.t.Run(path.Join(s.store, s.name, b.name), func(t *testing.T) {
					isCandidate := i == 0
					d := c.startTrial(t, s, b).measure(s, isCandidate)
					if err := s.checkPromises(d); err != nil && isCandidate {
						t.Error(err)
					}
					c.mu.Lock()
					defer c.mu.Unlock()
					s.samples[i] = append(s.samples[i], d)
				})
			})
		}
	}
}

// startTrial returns a trial whose jobs are registered and not yet due.
func (c *comparison) startTrial(t *testing.T, s *scenario, b build) (tr *trial) {
	c.registering.Lock()
	defer c.registering.Unlock()
	for lead := minLead; lead <= maxLead; lead *= 2 {
		if s.store == "raft" {
			tr = newRaftTrial(t)
		} else {
			tr = newTableTrial(t, c.server)
		}
		if tr.register(b.binary, s.program, c.reserveSecond(lead)) {
			return tr
		}
		tr.killReplicas()
	}
	t.Fatalf("the replicas have not registered their jobs within %v", maxLead)
	return nil
}

// reserveSecond returns a whole second, about lead from now or later, at which no other burst is due.
func (c *comparison) reserveSecond(lead time.Duration) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastDue = time.Unix(max(c.lastDue.Unix()+1, time.Now().Add(lead).Unix()), 0)
	return c.lastDue
}

// judge logs the samples of s, and fails the test for each kind of damage in which the candidate is clearly worse.
func (c *comparison) judge(s *scenario) {
	for i, b := range c.builds {
		if len(s.samples[i]) == 0 { // -run has excluded the trials, or all have failed
			return
		}
		c.t.Logf("%-8s %-11s %-12s %v", s.store, s.name, b.name, s.samples[i])
		if len(s.samples[i]) <= firstRounds { // the candidate did not look worse, or has failed anyway
			continue
		}
		for _, kind := range s.findWorse(i, margin.isClearlyExceeded) {
			c.t.Errorf("WORSE: %s: %s has %v, and %s has %v", damageNames[kind], *candidate, s.samples[0].counts(kind), b.name, s.samples[i].counts(kind))
		}
	}
}
