package async

import (
	"context"
	"sync"
	"time"
)

// earlyExpiryDivisor limits how early a timeout may expire: a timeout of d expires at most d/earlyExpiryDivisor early.
const earlyExpiryDivisor = 256

// Timeouts cancels tasks that take too long. A burst of calls with the same timeout shares one timer, which is much
// cheaper than a timer per call in a process that has thousands of timers. The zero value is ready to use. It is safe
// for concurrent use.
type Timeouts struct {
	mu          sync.Mutex
	latestGroup *timeoutGroup // nil if its timer has fired or was stopped
}

// timeoutGroup holds the tasks that share one timer. Timeouts.mu guards it.
type timeoutGroup struct {
	timeouts    *Timeouts
	expiresAt   time.Time
	timer       *time.Timer
	tasks       []Canceller // an element is nil once its timeout was stopped
	activeCount int         // number of elements of tasks that are not nil
}

// Timeout is the timeout of one task.
type Timeout struct {
	group *timeoutGroup
	index int
}

// Start cancels t with context.DeadlineExceeded after d, or up to 0.4% earlier, unless the result is
// stopped first.
func (ts *Timeouts) Start(t Canceller, d time.Duration) Timeout {
	at := time.Now().Add(d)
	ts.mu.Lock()
	defer ts.mu.Unlock()
	g := ts.latestGroup
	if g == nil || at.Before(g.expiresAt) || at.Sub(g.expiresAt) > d/earlyExpiryDivisor {
		g = &timeoutGroup{timeouts: ts, expiresAt: at}
		g.timer = time.AfterFunc(d, g.expire)
		ts.latestGroup = g
	}
	g.tasks = append(g.tasks, t)
	g.activeCount++
	return Timeout{g, len(g.tasks) - 1}
}

// Stop ends the timeout. The task may still be canceled if the timeout is expiring just then. Call it once.
func (t Timeout) Stop() {
	g := t.group
	g.timeouts.mu.Lock()
	defer g.timeouts.mu.Unlock()
	if g.tasks == nil { // it has expired
		return
	}
	g.tasks[t.index] = nil
	g.activeCount--
	if g.activeCount == 0 {
		g.timer.Stop()
		g.close()
	}
}

func (g *timeoutGroup) expire() {
	g.timeouts.mu.Lock()
	tasks := g.close()
	g.timeouts.mu.Unlock()
	for _, t := range tasks {
		if t != nil {
			t.Cancel(context.DeadlineExceeded)
		}
	}
}

// close prevents further tasks from joining g, and returns the tasks of g. Timeouts.mu is held.
func (g *timeoutGroup) close() []Canceller {
	if g.timeouts.latestGroup == g {
		g.timeouts.latestGroup = nil
	}
	tasks := g.tasks
	g.tasks = nil
	return tasks
}
