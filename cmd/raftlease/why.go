package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

func (c *cli) whyCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "why NAME",
		Short: "Explain why a lease is held or free",
		Long: `Explains the state of the lease NAME. For a held lease it shows the holder, the previous
holder and the waiters. For a free lease it shows how the last grant ended, or why the
cluster cannot grant it. It also reports the outcome of the last run, and the holders of
a job's shards or slots. It queries all members, and needs neither a leader nor a
majority.

See also "raftlease history NAME" and "raftlease cluster status".`,
		Example: "  raftlease why nightly-report",
		Args:    cobra.ExactArgs(1),
		RunE: c.asksCluster(func(ctx context.Context, to *client.Client, args []string) error {
			if err := lease.CheckName(args[0]); err != nil {
				return err
			}
			all := askAll(ctx, to, c.addrs)
			if len(all.status) == 0 {
				return fmt.Errorf("%w: no member responded: %w", lease.ErrUnavailable, errors.Join(slices.Collect(maps.Values(all.errs))...))
			}
			k := known{name: args[0], cluster: all.best(), now: time.Now()}
			if err := k.ask(ctx, to); err != nil {
				return err
			}
			text := k.why()
			v := map[string]any{"name": k.name, "owner": k.live.Owner, "token": k.live.Token, "why": text}
			return c.show(v, func(w io.Writer) { fmt.Fprintln(w, text) })
		}),
	}
}

// known is what the cluster tells of one lease.
type known struct {
	name    string
	cluster client.Status
	live    lease.Record // without an owner when nobody has it, or when there is no leader to ask
	waiting []lease.Waiting
	past    []lease.Holding // the latest last
	parts   parts           // asked for only if the lease itself is free
	now     time.Time
}

// grants reports whether the cluster can grant anything.
func (k known) grants() bool {
	return k.cluster.Leader != "" && k.cluster.Waiting == "" && healthOf(k.cluster).MustStart == 0
}

func (k *known) ask(ctx context.Context, to *client.Client) (err error) {
	if k.cluster.State == "forming" || k.cluster.State == "waiting" {
		return nil // no member has a history yet, and a request for one would block
	}
	if k.grants() {
		if k.live, err = to.Get(ctx, k.name); err != nil && !errors.Is(err, lease.ErrNotFound) {
			return err
		}
		if k.waiting, err = to.Waiters(ctx, k.name); err != nil {
			return err
		}
	}
	if k.past, err = to.History(ctx, k.name, 0); err != nil || k.live.Held() {
		return err
	}
	if k.parts, err = askParts(ctx, to, k.name, k.grants()); errors.Is(err, lease.ErrDenied) {
		return nil // the caller may read this one lease only
	}
	return err
}

// why is the answer for people.
func (k known) why() string {
	switch {
	case !k.grants():
		return k.outage()
	case k.live.Held():
		return k.held() + lastRun(k.past)
	case k.parts.active() || len(k.past) == 0 && len(k.parts.past) > 0:
		return k.parts.why(k.name)
	}
	return k.free() + lastRun(k.past)
}

// lastRun returns a sentence, with a leading space, about the latest run in past that has an outcome.
// It returns "" if there is none, or if a later holder crashed and so reported nothing.
func lastRun(past []lease.Holding) string {
	for _, h := range slices.Backward(past) {
		switch {
		case h.End == "expired" || h.End == "broken":
			return ""
		case h.Outcome == lease.OutcomeInterrupted:
			return fmt.Sprintf(" The last run, by %s, was interrupted%s.", line(h.Owner), at("at", h.Until))
		case h.Outcome != "":
			return fmt.Sprintf(" The last run, by %s, %s%s.", line(h.Owner), line(string(h.Outcome)), at("at", h.Until))
		}
	}
	return ""
}

// outage says why nothing is granted, and who had the lease when that began.
func (k known) outage() string {
	text := fmt.Sprintf("Lease %q cannot be acquired now. %s.", k.name, headline(k.cluster))
	if n := len(k.past); n > 0 && k.past[n-1].End == "" {
		h := k.past[n-1]
		text += fmt.Sprintf(" The last holder, %s, acquired it%s. That holder cannot renew it and must stop within the TTL of %v.", line(h.Owner), at("at", h.Since), h.TTL)
	}
	if n := len(k.parts.shards) + len(k.parts.slots); n > 0 {
		text += fmt.Sprintf(" %d of its shards or slots were held. Their holders cannot renew them and must stop within their TTL.", n)
	}
	return text
}

func (k known) held() string {
	h, before := k.latest()
	text := fmt.Sprintf("Lease %q is held by %s with token %d.", k.name, line(k.live.Owner), k.live.Token)
	if !h.Since.IsZero() {
		text += fmt.Sprintf(" It was acquired%s (%s ago).", at("at", h.Since), age(max(k.now.Sub(h.Since), 0)))
	}
	switch {
	case h.Waited > 0 && before != nil:
		text += fmt.Sprintf(" The holder waited %s for it, until %s.", short(h.Waited), ending(*before))
	case before != nil:
		text += fmt.Sprintf(" Before that, %s.", ending(*before))
	}
	if quiet := k.live.TTL - k.live.Remaining; k.live.Remaining > 0 && quiet > k.live.TTL/2 {
		text += fmt.Sprintf(" It has not been renewed for %s, and expires in %s unless it is renewed.", age(quiet), age(k.live.Remaining))
	}
	return text + " " + k.queue()
}

// queue describes the wait queue.
func (k known) queue() string {
	switch len(k.waiting) {
	case 0:
		return "There are no waiters."
	case 1:
		return fmt.Sprintf("%s is waiting for it.", line(k.waiting[0].Owner))
	}
	return fmt.Sprintf("There are %d waiters, and %s is next.", len(k.waiting), line(k.waiting[0].Owner))
}

func (k known) free() string {
	text := fmt.Sprintf("Lease %q is free: ", k.name)
	for _, l := range k.cluster.Limits {
		if l.Of == "names" && l.Used >= l.Most && len(k.live.Data) == 0 {
			return text + fmt.Sprintf("it cannot be acquired because the cluster has reached its limit of %s.", plural(l.Most, "name"))
		}
	}
	if len(k.waiting) > 0 {
		return text + fmt.Sprintf("%s is about to acquire it.", line(k.waiting[0].Owner))
	}
	_, last := k.latest()
	if last == nil {
		return text + "it has no waiters and does not appear in the history."
	}
	return text + fmt.Sprintf("%s%s, and it has not been acquired since.", ending(*last), at("at", last.Until))
}

// latest returns the live grant, without times if it is not in the history, and the one before.
func (k known) latest() (live lease.Holding, before *lease.Holding) {
	for i, h := range k.past {
		if h.Token == k.live.Token {
			live = h
		} else if h.End != "" && (k.live.Token == 0 || h.Token < k.live.Token) {
			before = &k.past[i]
		}
	}
	return live, before
}

// ending says how a grant ended.
func ending(h lease.Holding) string {
	owner := line(h.Owner)
	switch h.End {
	case "expired":
		return owner + " let it expire"
	case "broken":
		return "an operator broke the grant of " + owner
	case "handed over":
		return owner + " handed it over on request"
	}
	return owner + " released it"
}

// at is a time by the leader's clock behind a word, or nothing if it is not known.
func at(word string, t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return " " + word + " " + t.Format(time.DateTime)
}
