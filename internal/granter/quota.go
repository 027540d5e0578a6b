package granter

import (
	"fmt"

	"github.com/raftlease/raftlease/lease"
)

// Quota bounds what owners can make all replicas keep. The leader looks at it before it
// writes: replicas that decided themselves would need the same one at the same entry.
// What is under way may exceed it, by no more than the leader's queue.
type Quota struct {
	Names int // with a grant or data
	Data  int // bytes, of all names together
}

const (
	// maxWaiters is how many acquires may wait, and maxQueue how many for one name. Each
	// takes about a kilobyte here.
	maxWaiters = 1 << 16
	maxQueue   = 1 << 15

	// maxBacklog is the size of the commands that wait for the log, in bytes. What comes
	// behind them, such as a release, waits for a second on a slow disk.
	maxBacklog = 8 << 20
)

// Use is how much there is of what a granter bounds. Queue is the length of the longest one.
type Use struct{ Waiters, Queue, Backlog int }

// Limits are the bounds of Use.
var Limits = Use{Waiters: maxWaiters, Queue: maxQueue, Backlog: maxBacklog}

// Use returns how much there is at the moment.
func (g *Granter) Use() Use {
	g.mu.Lock()
	defer g.mu.Unlock()
	return Use{Waiters: g.waiters, Queue: len(g.longer), Backlog: g.proposer.backlog()}
}

// room returns a *lease.FullError if r would make the cluster keep more than it may.
func (g *Granter) room(r Request) error {
	old, exists := g.machine.Get(r.Name)
	names, data := g.machine.Size()
	switch more := len(r.Data) - len(old.Data); {
	case r.Verb == Acquire && !exists && names >= g.cfg.Quota.Names:
		return full("names", names, g.cfg.Quota.Names, "with a grant or data")
	case r.Verb == Put && more > 0 && data+more > g.cfg.Quota.Data:
		return full("data", data, g.cfg.Quota.Data, fmt.Sprintf("bytes in total, and this put adds %d: put empty data to delete the data of a lease", more))
	}
	return nil
}

// line returns a *lease.FullError if nobody more may wait in s. g.mu is held; s may be nil.
func (g *Granter) line(s *slot) error {
	switch {
	case s != nil && s.queue.all.Len() >= maxQueue:
		return full("acquires that wait for this name", s.queue.all.Len(), maxQueue, "")
	case g.waiters >= maxWaiters:
		return full("acquires that wait", g.waiters, maxWaiters, "")
	}
	return nil
}

func full(field string, used, most int, of string) error {
	allowed := fmt.Sprintf("at most %d", most)
	if of != "" {
		allowed += " " + of
	}
	return &lease.FullError{Fault: lease.Fault{Field: field, Value: fmt.Sprint(used), Allowed: allowed}}
}
