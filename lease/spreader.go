package lease

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"
)

// spreader is one call of Spread. Every replica computes the same plan from what the
// store lists, and follows it. All work runs inside Run, so G1 to G4 hold whatever the
// plan says.
type spreader struct {
	store    Store
	job      Job // of each shard; the owners of all leases of this replica begin with Owner
	f        func(context.Context, string, Grant) error
	shards   []string // sorted
	presence string   // name of the lease that tells others of this replica
	timing

	wake  chan struct{} // the view has changed
	again chan struct{} // the list is too old
	work  sync.WaitGroup

	refused func(error) // ends the call: the store will never grant a shard as the job asks for it

	mu     sync.Mutex
	here   bool   // the presence is held
	joined uint64 // token of the presence under which this replica has seen a replica work
	view   view
	blame  blame
	runs   map[string]*shardRun
}

// timing is what depends on the ttl and on the store.
type timing struct {
	beat   time.Duration // the ttl, or DefaultTTL if that is shorter: a long one slows nothing down
	settle time.Duration // see Shards
	gather time.Duration // before the first takes anything when nobody has anything
	look   time.Duration // between two lists; 0 at a store that can be watched
	lead   time.Duration // from the plan to the gift, in which the receiver gets in line
	late   time.Duration // after which a free shard is no longer left to whom it was meant for
}

// watchLead is the lead at a store that can be watched. A follower learns of a commit up to 0.1 s
// after the leader.
const watchLead = 150 * time.Millisecond

const (
	// leaveLimit is the longest that a stopping replica waits for the others to queue for its shards.
	leaveLimit = 500 * time.Millisecond
	// manyShards is the number of shards above which a store without a watch is listed less often.
	manyShards = 256
)

// shardRun is a shard that this replica has or waits for.
type shardRun struct {
	stop     context.CancelCauseFunc
	grant    Grant     // while f runs
	unwanted time.Time // since when the plan gives the shard to another; zero if it does not
}

func newSpreader(store Store, job Job, shards Shards, f func(context.Context, string, Grant) error) *spreader {
	polls := job.Poll == 0
	job.Owner = shards.Owner
	job = job.withDefaults().resumable()
	job.endless, job.RecordFailuresOnly = true, true // a shard that moves is not an interrupted run
	beat := min(job.TTL, DefaultTTL)
	if polls {
		job.Poll = beat / 30 // the receiver of a shard asks while it is handed over
	}
	s := &spreader{
		store: store, job: job, f: f, shards: slices.Sorted(slices.Values(shards.Names)),
		timing: timing{beat: beat, settle: shards.Settle, gather: beat / 5, lead: watchLead, late: 1750 * time.Millisecond},
		wake:   make(chan struct{}, 1), again: make(chan struct{}, 1),
		view: view{name: job.Name, held: map[string]holding{}, seen: map[string]presence{}}, blame: newBlame(beat), runs: map[string]*shardRun{},
	}
	s.presence = presenceName(job.Name, s.shards, max(shards.Weight, 1), rand.Text()[:8])
	settle := 2 * beat
	if _, ok := store.(Watcher); !ok {
		settle, s.look = beat*4/5, beat/15
		if len(s.shards) > manyShards {
			s.look = beat / 5
		}
		s.lead = s.look * 5 / 4
		s.late += beat / 4
	}
	s.settle = cmp.Or(s.settle, settle)
	return s
}

// run returns when ctx has ended or the store closes, after everything that it began.
func (s *spreader) run(ctx context.Context) error {
	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	var refusal error
	var first sync.Once
	s.refused = func(err error) {
		first.Do(func() { refusal = err })
		leave(err)
	}
	if s.job.Disabled {
		return s.runAll(ctx)
	}
	working, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	if w, ok := s.store.(Watcher); ok {
		s.work.Go(func() { s.watch(working, w) })
	} else {
		s.work.Go(func() { s.list(working, s.store.(Inspector)) })
	}
	s.work.Go(func() { s.follow(working) })
	// Others know first that this replica leaves, and get in line for what it has.
	err := s.attend(ctx)
	if err == nil {
		s.stopWaiting()
		sleep(working, min(s.lead, leaveLimit))
		end(context.Cause(ctx))
	}
	end(err)
	s.work.Wait()
	return cmp.Or(err, refusal)
}

// stopWaiting takes this replica out of the line for every shard that it does not have yet.
func (s *spreader) stopWaiting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, run := range s.runs {
		if run.grant.Token == 0 {
			run.stop(nil)
		}
	}
}

// attend holds the lease by which this replica is present until ctx ends. It lasts half as
// long as those of shards, where the store allows that: then a dead replica is out of the
// plan before its shards are free.
func (s *spreader) attend(ctx context.Context) error {
	job := Job{
		Name: s.presence, Owner: s.job.Owner, Require: s.job.Require, Pause: minJobTTL, ReleaseTimeout: time.Second,
		RecordFailuresOnly: true, Logger: s.job.Logger,
	}
	here := func(yes bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.here = yes
		stir(s.again)
		stir(s.wake)
	}
	for _, job.TTL = range []time.Duration{max(s.beat/2, minJobTTL).Truncate(ttlUnit), s.job.TTL} {
		err := RunLoop(ctx, s.store, job, func(ctx context.Context, _ Grant) error {
			here(true)
			defer here(false)
			<-ctx.Done()
			return nil
		})
		if !errors.Is(err, ErrInvalid) || job.TTL == s.job.TTL {
			return err
		}
	}
	return nil
}

// follow does what the plan says, whenever the view changes or something is due.
func (s *spreader) follow(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
			sleep(ctx, 5*time.Millisecond) // several changes come at once
		case <-timer.C:
			if s.look > 0 { // what is due must not rest on an old list
				stir(s.again)
				continue
			}
		}
		timer.Reset(s.decide(ctx))
	}
}

// decide makes a plan and begins to follow it. It returns when to do so again if nothing
// changes before.
func (s *spreader) decide(ctx context.Context) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	due := &agenda{next: time.Hour}
	if !s.ready(due) {
		return due.next
	}
	to := s.plan(due).assign()
	s.blame.watch(s.shards, to, s.view.held, s.job.Owner, s.late, due)
	for _, shard := range s.shards {
		run := s.runs[shard]
		switch mine := to[shard] == s.job.Owner; {
		case mine && run == nil:
			s.take(ctx, shard)
		case mine:
			run.unwanted = time.Time{}
		case run == nil || to[shard] == "":
		case run.grant.Token == 0:
			run.stop(nil) // it only waits
		case s.view.held[shard].token < run.grant.Token: // the plan is older than the grant
		default:
			if run.unwanted.IsZero() {
				run.unwanted = time.Now()
			}
			if g := run.grant; due.passed(run.unwanted, s.lead) {
				run.stop(&HandoverError{Name: g.Name, Owner: g.Owner, Token: g.Token, To: to[shard]})
			}
		}
	}
	return due.next
}

// ready reports whether this replica may take and give: it is present, knows the others,
// and they have had the time to come, or to come back after an outage.
func (s *spreader) ready(due *agenda) bool {
	me, ok := s.view.seen[s.presence]
	if !s.here || !s.view.synced || !ok || !due.passed(s.view.back, s.gather) {
		return false
	}
	for _, p := range s.view.seen {
		for _, h := range s.view.held {
			if h.owner == p.owner {
				s.joined = me.token
				return true // somebody works already
			}
		}
	}
	return s.joined == me.token || due.passed(me.since, s.gather)
}

// plan returns the present state as everybody sees it.
func (s *spreader) plan(due *agenda) plan {
	p := plan{shards: s.shards, held: s.view.held, unpaced: s.look > 0}
	var unfit map[string]bool
	p.failed, unfit = s.blame.failed(due)
	var newest presence // whose list is the coming one while a rollout changes it
	for _, r := range s.view.seen {
		if r.token > newest.token {
			newest = r
		}
	}
	for _, r := range s.view.seen {
		r.grown = due.passed(r.since, s.settle)
		r.fixed = r.list != newest.list || unfit[r.owner]
		p.replicas = append(p.replicas, r.replica)
	}
	slices.SortFunc(p.replicas, func(a, b replica) int { return int(a.token) - int(b.token) })
	return p
}

// take gets in line for a shard, and works on it as soon as it can. s.mu is held.
func (s *spreader) take(ctx context.Context, shard string) {
	ctx, stop := context.WithCancelCause(ctx)
	run := &shardRun{stop: stop}
	s.runs[shard] = run
	s.work.Go(func() {
		defer stop(nil)
		failed := s.hold(ctx, shard, func(g Grant) {
			s.mu.Lock()
			defer s.mu.Unlock()
			run.grant = g
		})
		if failed {
			s.mu.Lock()
			s.blame.add(shard, s.job.Owner) // the others see it, too
			s.mu.Unlock()
			sleep(ctx, s.beat)
		} else {
			sleep(ctx, s.beat/100) // the store may refuse at once
		}
		s.mu.Lock()
		delete(s.runs, shard)
		s.mu.Unlock()
		stir(s.wake)
	})
}

// hold runs f under the lease of a shard, and reports whether it returned although it had
// not to.
func (s *spreader) hold(ctx context.Context, shard string, began func(Grant)) (failed bool) {
	job := s.job
	job.Name = shardPrefix(job.Name) + shard
	granted := false
	err := Run(ctx, s.store, job, func(ctx context.Context, g Grant) error {
		granted = true
		began(g)
		err := s.f(ctx, shard, g)
		failed = ctx.Err() == nil
		return err
	})
	if !granted && errors.Is(err, ErrInvalid) {
		s.refused(err)
	}
	return failed
}

// runAll is run of the only replica (Job.Disabled).
func (s *spreader) runAll(ctx context.Context) error {
	for _, shard := range s.shards {
		s.work.Go(func() {
			for ctx.Err() == nil {
				s.hold(ctx, shard, func(Grant) {})
				sleep(ctx, s.beat)
			}
		})
	}
	s.work.Wait()
	return nil
}
