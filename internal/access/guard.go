package raftlease

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/access"
	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	"github.com/raftlease/raftlease/transport/secure"
)

// rulesPause is the time between two looks at the file with rules.
const rulesPause = time.Second

// rules are what clients may do. The node that they have proved their name to decides, before it
// passes a call on: what members ask each other is nobody's but their own.
type rules struct {
	file    *access.File // nil: clients may use all leases
	waiting sync.Map     // *async.Task to the name: the acquires of clients that wait
	told    sync.Map     // names of clients, about whom the log has complained
}

// allow reports whether the caller of ctx may do that.
func (r *rules) allow(ctx context.Context, right access.Right, name string) bool {
	if r.file == nil {
		return true
	}
	who := rpc.Caller(ctx)
	return who.Operates() || who.Role == secure.Client && r.file.Rules().Allow(who.Name, right, name)
}

// allowed returns why the caller of ctx may not do that: a *lease.DeniedError, unless no lease can
// have this name. Nil if it may.
func (s served) allowed(ctx context.Context, right access.Right, name string) error {
	if s.rules.allow(ctx, right, name) {
		return nil
	}
	if err := lease.CheckName(name); err != nil { // which says more
		return err
	}
	who := rpc.Caller(ctx)
	if _, told := s.rules.told.LoadOrStore(who.Name, true); !told {
		s.log.Warn("a client asked for what no access rule allows", "client", who.Name, "right", right, "lease", name)
	}
	return &lease.DeniedError{Fault: lease.Fault{Field: "caller", Value: who.Noun(), Allowed: fmt.Sprintf("one that an access rule lets %s %q", right, name)}}
}

// rightTo returns what a client needs for a verb. Those of operators are not open to it.
func rightTo(v granter.Verb) access.Right {
	if v.Reads() {
		return access.Read
	}
	return access.Hold
}

// whileAllowed has an acquire that waits cancelled when the rules change and no longer allow it: the client
// asks again then, and is denied. The granter knows whether the lease was granted meanwhile, and ends that
// grant if nobody can have heard of it. It returns what has to be called in the place of done.
func (r *rules) whileAllowed(t *async.Task, name string, done func(granter.Answer, error)) func(granter.Answer, error) {
	if r.file == nil {
		return done
	}
	r.waiting.Store(t, name)
	return func(a granter.Answer, err error) {
		r.waiting.Delete(t)
		done(a, err)
	}
}

// followRules looks at the file until the node closes.
func (n *Node) followRules() {
	tick := time.NewTicker(rulesPause)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		if !n.rules.file.Look() {
			continue
		}
		if err := n.rules.file.Fault(); err != nil {
			n.log.Warn("access rules stay as they were", "err", err)
			continue
		}
		n.log.Info("access rules are in force", "rules", n.rules.file.Rules())
		n.rules.told.Clear()
		n.rules.waiting.Range(func(task, name any) bool {
			if t := task.(*async.Task); !n.rules.allow(t.Context(), access.Hold, name.(string)) {
				t.Cancel(context.Canceled)
			}
			return true
		})
	}
}

// mostPrefixes is how many a request for a list names. A client with more reads past what others have.
const mostPrefixes = 256

// shown returns a page of what the caller of ctx may read. One that has nothing for it is passed
// over: a list goes on behind the last name of a page.
func (r *rules) shown(ctx context.Context, list granter.Request, page func(granter.Request) (granter.Answer, error)) (granter.Answer, error) {
	if who := rpc.Caller(ctx); r.file != nil && who.Role <= secure.Client {
		// Else many could make the node read all leases, to be shown none.
		if list.Names = r.file.Rules().Readable(who.Name); len(list.Names) == 0 {
			list.Names = []string{"\x00"} // with which no name begins
		} else if len(list.Names) > mostPrefixes {
			list.Names = nil
		}
	}
	for {
		a, err := page(list)
		if err != nil || len(a.Records) == 0 {
			return a, err
		}
		list.After = a.Records[len(a.Records)-1].Name
		a.Records = slices.DeleteFunc(a.Records, func(one lease.Record) bool { return !r.allow(ctx, access.Read, one.Name) })
		if len(a.Records) > 0 || !a.More {
			return a, nil
		}
	}
}

// tell adds to s which rules are in force.
func (r *rules) tell(s *cluster.Status) {
	if r.file == nil {
		return
	}
	s.Rules = r.file.Rules().String()
	if err := r.file.Fault(); err != nil {
		s.RulesFault = err.Error()
	}
}
