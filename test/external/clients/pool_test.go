package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// busyPool is a holder that runs the Python README's recipe for a process pool, and a process that waits for its lease.
// Both of the holder's workers are in a slow task, and more tasks are queued.
type busyPool struct {
	*service
	holder, waiter *worker
	token          int64
}

// checkPoolRecipe checks that no task of a pool begins beside the next holder, and that no release overtakes a task.
func checkPoolRecipe(t *testing.T, c *cluster, r recipe) {
	// Each check has its own processes, and they run in turn to limit the load.
	for name, check := range map[string]func(p *busyPool){
		"a task raises": func(p *busyPool) {
			p.failTask("raise")
			p.wantLeaseKeptForTasks()
			p.holder.awaitLog("the task has failed")
		},
		"an exit": func(p *busyPool) {
			p.holder.Signal(syscall.SIGTERM)
			p.wantLeaseKeptForTasks()
			p.holder.wantOrderlyExit()
		},
		"a worker dies": func(p *busyPool) {
			p.failTask("exit")
			p.wantNoMoreTasks()
			p.holder.awaitLog("BrokenProcessPool")
			p.wantWorkersGone()
		},
		"an outage": func(p *busyPool) {
			p.holder.proxy.down.Store(true)
			p.wantNoMoreTasks()
		},
		"a crash": func(p *busyPool) {
			p.holder.Kill() // not its workers
			p.wantNoMoreTasks()
			p.wantWorkersGone()
		},
		"a freeze": func(p *busyPool) {
			p.holder.Freeze()
			p.wantNoMoreTasks()
		},
	} {
		t.Run(name, func(t *testing.T) { check(startBusyPool(newService(t, c, r))) })
	}
	t.Run("no orders", func(t *testing.T) { checkIdlePool(newService(t, c, r)) })
}

// checkIdlePool checks that a job without orders asks for them once per second, and works when there are some again.
func checkIdlePool(s *service) {
	idle, began := filepath.Join(s.dir, "slow.idle"), time.Now()
	s.cluster.writeFile(idle, "")
	p := s.start(s.newProxy())
	p.awaitLog("no orders")
	p.proxy.awaitRenewals(1)
	if polls := strings.Count(p.Log(), "no orders"); time.Duration(polls-1)*time.Second > time.Since(began) {
		s.Errorf("the job has asked for orders %d times in %v", polls, time.Since(began))
	}
	if err := os.Remove(idle); err != nil {
		s.Fatal(err)
	}
	s.awaitWork(p, 0)
}

// startBusyPool starts the holder again if one of its workers stays idle. On a busy machine, a worker can start so late that
// it skips all queued tasks, and the job submits no more while the other one is slow.
func startBusyPool(s *service) *busyPool {
	s.setSlow(true)
	for range 5 {
		p := &busyPool{service: s, holder: s.start(s.newProxy())}
		p.token = s.awaitSlowWork(p.holder.work)
		isBusy := func() bool { return len(p.holder.work()) >= 2 }
		afterTTL := p.holder.proxy.renewals.Load() + 4
		eventually(s, "two slow tasks, or the end of a TTL", func() bool { return isBusy() || p.holder.proxy.renewals.Load() >= afterTTL })
		if isBusy() {
			p.waiter = s.startWaiter()
			return p
		}
		p.holder.Kill()
	}
	s.Fatal("no holder had two slow tasks")
	return nil
}

// failTask makes the slow task fail whose result the job awaits; python/recipe.py has the faults. That need not be the
// first of the batch, because a worker that starts slowly skips the tasks whose copies of the grant have run out.
func (p *busyPool) failTask(fault string) {
	var orders []int
	for _, match := range regexp.MustCompile(`order (\d+)\n`).FindAllStringSubmatch(p.holder.Log(), -1) {
		order, _ := strconv.Atoi(match[1]) // it has only digits
		orders = append(orders, order)
	}
	p.cluster.writeFile(filepath.Join(p.dir, "slow"), fmt.Sprintf("%s %d %d", fault, p.token, slices.Min(orders)))
}

// wantLeaseKeptForTasks checks that the waiter gets the lease only after the slow task has ended.
func (p *busyPool) wantLeaseKeptForTasks() {
	p.holder.proxy.awaitRenewals(4) // longer than the TTL
	p.checkNoWorkAfter(p.token, "a slow task")
	p.setSlow(false)
	p.holder.proxy.awaitRelease(0)
	p.wantNoTaskBesideWaiter(p.holder.Log())
}

// wantNoMoreTasks lets the slow task end when the waiter has got the lease. The queued tasks must then do nothing.
func (p *busyPool) wantNoMoreTasks() {
	p.waiter.proxy.awaitRenewals(1)
	before := p.holder.Log()
	p.setSlow(false)
	p.wantNoTaskBesideWaiter(before)
}

// wantWorkersGone checks that the holder's slow tasks were cut short. A live worker would have finished its own by now.
func (p *busyPool) wantWorkersGone() {
	if strings.Contains(p.holder.Log(), "step finished") {
		p.Error("a worker has outlived its job")
	}
}

// wantNoTaskBesideWaiter checks that the waiter works, and that the holder's grant starts no task beyond those in its earlier log.
func (p *busyPool) wantNoTaskBesideWaiter(earlierLog string) {
	p.awaitWork(p.waiter, p.token)
	p.waiter.proxy.awaitRenewals(1) // time for the queued tasks
	for _, late := range parseWork(strings.TrimPrefix(p.holder.Log(), earlierLog)) {
		if late.number == p.token {
			p.Fatalf("a task with the token %d began after that grant had ended", p.token)
		}
	}
}
