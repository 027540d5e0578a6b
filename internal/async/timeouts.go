package async

import (
	"context"
	"sync"
	"time"
)

// earlyFraction bounds how early a timeout may expire: by its duration divided by this.
const earlyFraction = 256

// Timeouts cancels tasks that take too long. A burst of calls with the same timeout shares one timer, which
// is much cheaper than one each in a process that has thousands of timers. The zero value is ready to use.
// It is safe for concurrent use.
type Timeouts struct {
	mu     sync.Mutex
	latest *timeoutGroup // nil if its timer has fired or was stopped
}

// timeoutGroup is the tasks that share a timer. Timeouts.mu guards it.
type timeoutGroup struct {
	owner   *Timeouts
	at      time.Time
	timer   *time.Timer
	tasks   []Canceller // nil for one whose timeout was stopped
	running int         // tasks that are not nil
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
	g := ts.latest
	if g == nil || at.Before(g.at) || at.Sub(g.at) > d/earlyFraction {
		g = &timeoutGroup{owner: ts, at: at}
		g.timer = time.AfterFunc(d, g.expire)
		ts.latest = g
	}
	g.tasks = append(g.tasks, t)
	g.running++
	return Timeout{g, len(g.tasks) - 1}
}

// Stop ends the timeout. The task may still be canceled if the timeout is expiring just then. Call it once.
func (t Timeout) Stop() {
	g := t.group
	g.owner.mu.Lock()
	defer g.owner.mu.Unlock()
	if g.tasks == nil { // it has expired
		return
	}
	g.tasks[t.index] = nil
	g.running--
	if g.running == 0 {
		g.timer.Stop()
		g.close()
	}
}

func (g *timeoutGroup) expire() {
	g.owner.mu.Lock()
	tasks := g.close()
	g.owner.mu.Unlock()
	for _, t := range tasks {
		if t != nil {
			t.Cancel(context.DeadlineExceeded)
		}
	}
}

// close keeps further tasks out of g, and returns those that it has. Timeouts.mu is held.
func (g *timeoutGroup) close() []Canceller {
	if g.owner.latest == g {
		g.owner.latest = nil
	}
	tasks := g.tasks
	g.tasks = nil
	return tasks
}
