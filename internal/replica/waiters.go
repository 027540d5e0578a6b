package replica

import (
	"cmp"
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/granter"
)

// leaderCheck finds out when a leader serves, once for all acquires that wait through this
// server. Thousands that asked for themselves after a change of leader would keep it, and its
// voters, from anything else, up to the next election.
type leaderCheck struct {
	done   chan struct{} // closed when the leader serves, or another one leads
	serves bool          // which of both; set before
}

// lastCheck returns the last one. Take it before an attempt, and give it to awaitLeader
// after one that failed.
func (r *Replica) lastCheck() *leaderCheck {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.check
}

// awaitLeader waits until a leader serves, or ctx ends. The first acquire that fails begins a
// check, for all that have failed since the last.
func (r *Replica) awaitLeader(ctx context.Context, last *leaderCheck) {
	for ctx.Err() == nil && r.ctx.Err() == nil {
		s := r.checkAfter(last)
		select {
		case <-s.done:
		case <-ctx.Done():
			return
		}
		if s.serves {
			return
		}
		last = s
	}
}

// checkAfter returns the check after last, which it begins if there is none.
func (r *Replica) checkAfter(last *leaderCheck) *leaderCheck {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.check == last {
		s, now := &leaderCheck{done: make(chan struct{})}, r.leader
		r.check = s
		r.wg.Go(func() {
			defer close(s.done)
			s.serves = r.look(now)
		})
	}
	return r.check
}

// look asks the leader of a reign for something until it answers; false when the reign is over.
func (r *Replica) look(now leader) bool {
	nothing := granter.Request{Verb: granter.List, Name: "\x00"} // no name begins with NUL
	for now.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(now.ctx, confirmLimit)
		_, err := r.once(ctx, cmp.Or(now.id, now.last), nothing)
		cancel()
		if err == nil {
			return true
		}
		pause := time.NewTimer(firstPause)
		select {
		case <-pause.C:
		case <-now.ctx.Done():
		}
		pause.Stop()
	}
	return false
}

// admitted is how many acquires that wait are sent to the leader at a time.
const admitted = 64

// admit waits until an acquire that waits may be sent; false when ctx has ended. They go a few
// at a time, the next ones when this process has come to run again: so renewals, confirm
// rounds and raft have to wait for a few only, however many there are and however busy the host is.
func (r *Replica) admit(ctx context.Context) bool {
	select {
	case <-r.admissions:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// pace lets admit return.
func (r *Replica) pace() {
	for {
		for range admitted {
			select {
			case r.admissions <- struct{}{}:
			case <-r.ctx.Done():
				return
			}
		}
		time.Sleep(time.Millisecond)
	}
}
