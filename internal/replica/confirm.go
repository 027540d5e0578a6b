package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/lag"
)

const (
	// confirmPause is the time before a voter that did not answer is asked again in
	// the same round.
	confirmPause = 50 * time.Millisecond

	// aloneLimit is for how long a round waits for the quickest voter before it asks all, and
	// quickestTime for how long a voter counts as that. Then all are asked again: another may be quicker.
	aloneLimit   = 10 * time.Millisecond
	quickestTime = time.Second
)

var errNoMajority = errors.New("no majority of the voters confirmed the term")

// round asks voters whether a term is still the highest one that they promised
// (docs/DESIGN.md, the confirm round). One call at a time.
type round struct {
	self     string                                              // this server's id
	servers  func() []raft.Server                                // the latest configuration
	promised func() uint64                                       // this server's own promise
	asker    func(func(uint64, error)) func(*async.Task, string) // of another's, see Peers.Confirmer
	start    func(func())                                        // runs a function on a goroutine that somebody waits for
	lag      *lag.Meter

	quickest string      // the voter that was the first to confirm when all were asked
	until    time.Time   // it is asked alone before that
	patience *time.Timer // with that voter
	promises chan uint64 // capacity 1: its answer, 0 for none

	task     *async.Task               // of the questions to that voter, until one is cancelled
	askAlone func(*async.Task, string) // its answer goes to promises
}

// confirmer returns what confirms that no later term than term has begun.
func (r *Replica) confirmer(term uint64) func(context.Context) error {
	q := &round{
		self: r.cfg.Self, promised: r.Promised, servers: r.latestIn(term), asker: r.cfg.Peers.Confirmer, start: r.wg.Go, lag: r.cfg.Lag,
		patience: time.NewTimer(aloneLimit), promises: make(chan uint64, 1),
	}
	return func(ctx context.Context) error {
		r.detector.Calling()
		err := q.confirm(ctx, term)
		if err == nil {
			r.detector.Answered()
		}
		return err
	}
}

// confirm returns nil when a majority of the voters said so. It reads one
// configuration after the call and counts each of its voters once, and nobody else
// (rule 14): this server too only if it is a voter.
func (q *round) confirm(ctx context.Context, term uint64) error {
	m := Members{servers: q.servers()}
	missing := m.Voters()/2 + 1
	others := make([]string, 0, 8)
	for _, s := range m.servers {
		switch {
		case s.Suffrage != raft.Voter:
		case string(s.ID) != q.self:
			others = append(others, string(s.ID))
		case q.promised() == term:
			missing--
		}
	}
	if missing == 0 || missing == 1 && slices.Contains(others, q.quickest) && q.askQuickest(ctx, term) {
		return nil
	}
	return q.askAll(ctx, term, others, missing)
}

// askQuickest reports whether the quickest voter confirms. Of three voters one other is enough, which
// takes half of the messages, no goroutine and no allocation. Which majority confirms does not matter.
func (q *round) askQuickest(ctx context.Context, term uint64) bool {
	if !time.Now().Before(q.until) {
		return false
	}
	if q.task == nil || q.task.Err() != nil || q.task.Context() != ctx {
		q.task = async.New(ctx)
		q.askAlone = q.asker(func(promised uint64, err error) {
			if err != nil {
				promised = 0
			}
			q.promises <- promised
		})
	}
	q.patience.Reset(aloneLimit)
	q.askAlone(q.task, q.quickest)
	select {
	case promised := <-q.promises:
		return promised == term
	case <-q.patience.C:
		q.task.Cancel(context.DeadlineExceeded)
		return <-q.promises == term // no later round may find this answer
	}
}

// askAll asks voters until missing of them have confirmed, or so many no longer can.
func (q *round) askAll(ctx context.Context, term uint64, voters []string, missing int) error {
	ctx, cancel := context.WithTimeout(ctx, confirmLimit+q.lag.Extra())
	defer cancel() // of the questions that are no longer needed
	type answer struct {
		voter string
		err   error
	}
	answers, began := make(chan answer, len(voters)), time.Now()
	for _, id := range voters {
		q.start(func() { answers <- answer{id, q.question(ctx, id, term)} })
	}
	q.quickest = ""
	var refusal error
	for open := len(voters); missing > 0 && open >= missing; open-- {
		a := <-answers
		if a.err != nil {
			refusal = a.err
			continue
		}
		missing--
		if q.quickest == "" && time.Since(began) < aloneLimit/2 { // else it is too far away to be waited for
			q.quickest, q.until = a.voter, began.Add(quickestTime)
		}
	}
	if missing > 0 {
		return fmt.Errorf("%w %d: %d more needed, last error: %v", errNoMajority, term, missing, refusal)
	}
	return nil
}

// question asks one voter until it answers or ctx ends.
func (q *round) question(ctx context.Context, id string, term uint64) error {
	for {
		promised, err := async.Wait(ctx, func(t *async.Task, done func(uint64, error)) { q.asker(done)(t, id) })
		switch {
		case err == nil && promised == term:
			return nil
		case err == nil:
			return fmt.Errorf("server %q reports term %d", id, promised)
		}
		pause := time.NewTimer(confirmPause)
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
			return fmt.Errorf("ask voter %q: %w", id, err)
		}
	}
}
