package clients

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
)

// service is the processes that run one recipe.
type service struct {
	*testing.T
	cluster   *cluster
	recipe    recipe
	dir       string // has the file that makes the jobs slow
	processes []*worker
}

// newService gives the recipe's lease the name of the test.
func newService(t *testing.T, c *cluster, r recipe) *service {
	r.code = strings.NewReplacer(`"orders"`, `"`+t.Name()+`"`, `"report"`, `"`+t.Name()+`"`).Replace(r.code)
	return &service{T: t, cluster: c, recipe: r, dir: t.TempDir()}
}

// setSlow makes each step that starts from now on last until setSlow(false).
func (s *service) setSlow(slow bool) {
	s.Helper()
	file := filepath.Join(s.dir, "slow")
	var err error
	if slow {
		err = os.WriteFile(file, nil, 0o600)
	} else {
		err = os.Remove(file)
	}
	if err != nil {
		s.Fatal(err)
	}
}

// work is a step of a job.
type work struct {
	number int64 // its token, or its slot in Unix seconds
	slow   bool
}

// work returns the steps of all processes, by number.
func (s *service) work() (all []work) {
	for _, p := range s.processes {
		all = append(all, p.work()...)
	}
	slices.SortStableFunc(all, func(a, b work) int { return cmp.Compare(a.number, b.number) })
	return all
}

func (s *service) lastWork() work {
	all := s.work()
	return all[len(all)-1]
}

// awaitWork returns the first number above after for which p has worked, or any process if p is nil.
func (s *service) awaitWork(p *worker, after int64) int64 {
	s.Helper()
	steps := s.work
	if p != nil {
		steps = p.work
	}
	return s.awaitStep(fmt.Sprint("work after ", after), steps, func(w work) bool { return w.number > after })
}

// awaitStep returns the number of the first of steps that matches.
func (s *service) awaitStep(what string, steps func() []work, matches func(work) bool) (number int64) {
	s.Helper()
	eventually(s, what, func() bool {
		all := steps()
		i := slices.IndexFunc(all, matches)
		if i >= 0 {
			number = all[i].number
		}
		return i >= 0
	})
	return number
}

// awaitSlowWork returns the number of the first slow one of steps.
func (s *service) awaitSlowWork(steps func() []work) int64 {
	s.Helper()
	return s.awaitStep("a slow step", steps, func(w work) bool { return w.slow })
}

func (s *service) checkNoWorkAfter(number int64, during string) {
	s.Helper()
	if last := s.lastWork().number; last > number {
		s.Errorf("work for %d started during %s, after that for %d", last, during, number)
	}
}

func (s *service) checkNoSlotRanTwice() {
	s.Helper()
	seen := map[int64]bool{}
	for _, w := range s.work() {
		if seen[w.number] {
			s.Errorf("slot %d ran twice", w.number)
		}
		seen[w.number] = true
	}
}

// proxy forwards the calls of processes to the cluster.
type proxy struct {
	service       *service
	address       string
	down          atomic.Bool            // it drops every new call
	downAtRelease atomic.Bool            // it goes down at the next release, when no slot is about to start
	afterPut      atomic.Pointer[func()] // is called before the response to a Put is passed on
	acquires      atomic.Int64
	renewals      atomic.Int64
	releases      atomic.Int64
}

func (s *service) newProxy() *proxy {
	p := &proxy{service: s}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.cluster.nodes.AddrList()[0]})
	forward.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	forward.ModifyResponse = func(response *http.Response) error {
		if hook := p.afterPut.Load(); hook != nil && path.Base(response.Request.URL.Path) == "Put" {
			(*hook)()
		}
		return nil
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch verb := path.Base(r.URL.Path); {
		case p.down.Load():
			panic(http.ErrAbortHandler)
		case verb == "Renew":
			p.renewals.Add(1)
		case verb == "Acquire":
			p.acquires.Add(1)
		case verb == "Release":
			p.releases.Add(1)
			if p.downAtRelease.Swap(false) {
				p.down.Store(true)
			}
		}
		forward.ServeHTTP(w, r)
	}))
	s.Cleanup(server.Close)
	p.address = server.Listener.Addr().String()
	return p
}

// awaitRenewals waits for n more renewals.
func (p *proxy) awaitRenewals(n int64) {
	p.service.Helper()
	n += p.renewals.Load()
	eventually(p.service, "renewals", func() bool { return p.renewals.Load() >= n })
}

// awaitRelease waits until there have been more releases than before.
func (p *proxy) awaitRelease(before int64) {
	p.service.Helper()
	eventually(p.service, "the release of the lease", func() bool { return p.releases.Load() > before })
}

// holdNextPut withholds the responses to Put until resume is called. executed reports whether there is one.
func (p *proxy) holdNextPut() (executed func() bool, resume func()) {
	var seen atomic.Bool
	held, resume := context.WithCancel(p.service.Context())
	hook := func() {
		seen.Store(true)
		<-held.Done()
	}
	p.afterPut.Store(&hook)
	return seen.Load, resume
}

// worker is a process that runs a recipe.
type worker struct {
	*process.Process
	service *service
	proxy   *proxy
}

func (s *service) start(via *proxy) *worker {
	s.Helper()
	cmd := exec.Command(s.recipe.command[0], s.recipe.command[1:]...)
	cmd.Dir = s.recipe.dir
	cmd.Env = append(os.Environ(), "RECIPE="+s.recipe.code, "PROXY="+via.address, "SLOW="+filepath.Join(s.dir, "slow"))
	p := &worker{process.Start(s, cmd), s, via}
	s.processes = append(s.processes, p)
	return p
}

// startWaiter returns a new process when it has asked for the lease, which another one holds.
func (s *service) startWaiter() *worker {
	s.Helper()
	p := s.start(s.newProxy())
	eventually(s, "an acquire", func() bool { return p.proxy.acquires.Load() > 0 })
	return p
}

// wantOrderlyExit waits for p to exit, and checks that it has finished every step that it began.
func (p *worker) wantOrderlyExit() {
	p.service.Helper()
	p.WantExit(0)
	if began, finished := len(p.work()), strings.Count(p.Log(), "step finished\n"); finished != began {
		p.service.Errorf("the process has finished %d of %d steps", finished, began)
	}
}

var (
	workLine    = regexp.MustCompile(`(work|slow) (\d+)\n`)
	skippedSlot = regexp.MustCompile(`skipped a run: slot (\S+) was still waiting`)
)

func (p *worker) work() []work { return parseWork(p.Log()) }

// parseWork returns the steps that have begun in a log.
func parseWork(log string) (steps []work) {
	for _, match := range workLine.FindAllStringSubmatch(log, -1) {
		number, _ := strconv.ParseInt(match[2], 10, 64)
		steps = append(steps, work{number, match[1] == "slow"})
	}
	return steps
}

func (p *worker) awaitLog(pattern string) {
	p.service.Helper()
	line := regexp.MustCompile(pattern)
	eventually(p.service, "the log line "+pattern, func() bool { return line.MatchString(p.Log()) })
}

// awaitSkippedSlot waits until p has given up a slot later than after, because a still later one was due.
func (p *worker) awaitSkippedSlot(after int64) {
	p.service.Helper()
	eventually(p.service, "a skipped slot", func() bool {
		return slices.ContainsFunc(skippedSlot.FindAllStringSubmatch(p.Log(), -1), func(match []string) bool {
			slot, err := time.Parse(time.RFC3339, match[1])
			return err == nil && slot.Unix() > after
		})
	})
}
