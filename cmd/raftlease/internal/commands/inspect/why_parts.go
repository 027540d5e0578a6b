package inspect

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/lease"
)

// isInternalLease reports whether raftlease uses the named lease for its own bookkeeping.
func isInternalLease(name string) bool { return leasename.IsInternal(name) }

// isShardOf reports whether the named lease is a shard of job. Unless the shards are known to be numbered, they can have any names.
func isShardOf(job, name string, numbered bool) bool {
	if numbered {
		parsed, ok := leasename.ParseShard(name)
		return ok && parsed == job
	}
	_, ok := leasename.NamedShard(job, name)
	return ok && !isInternalLease(name)
}

func isPermitOf(job, name string) bool {
	parsed, ok := leasename.ParseSlot(name)
	return ok && parsed == job
}

// jobParts are the leases of a job that is split into shards or permits. Such a job never holds the lease with
// its own name.
type jobParts struct {
	shards, permits []lease.Record // only those that are held
	replicas        []string       // the processes that take part in lease.Spread
	history         []lease.Holding
}

// fetchJobParts reads the shards and permits of the named job. If leader is false, it reads them from a member's local
// state. numbered is as in isShardOf.
func fetchJobParts(ctx context.Context, backend *client.Client, name string, leader, numbered bool) (p jobParts, err error) {
	if lease.CheckName(leasename.Slot(name, 1)) != nil {
		return p, nil // the name is too long to have shards or permits
	}
	var all []lease.Record
	if leader {
		all, err = backend.List(ctx, name+"/")
	} else {
		all, _, err = backend.ListStale(ctx, name+"/")
	}
	if err != nil {
		return p, err
	}
	for _, r := range all {
		switch presence, isPresence := leasename.ParsePresence(r.Name); {
		case !r.Held():
		case isShardOf(name, r.Name, numbered):
			p.shards = append(p.shards, r)
		case isPermitOf(name, r.Name):
			p.permits = append(p.permits, r)
		case isPresence && presence.Job == name:
			p.replicas = append(p.replicas, ownerProcess(r.Owner))
		}
	}
	p.history, err = backend.History(ctx, "", 0)
	p.history = slices.DeleteFunc(p.history, func(h lease.Holding) bool {
		return h.End == "" || (!isShardOf(name, h.Name, numbered) && !isPermitOf(name, h.Name))
	})
	slices.SortStableFunc(p.history, func(a, b lease.Holding) int { return a.Until.Compare(b.Until) })
	return p, err
}

// randomSuffix matches the suffix that lease.Run adds to an owner, and the UUID that the other clients add.
var randomSuffix = regexp.MustCompile(`/([A-Z2-7]{8}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$`)

// ownerProcess removes the random suffix of an owner, if it has one.
func ownerProcess(owner string) string { return randomSuffix.ReplaceAllString(owner, "") }

// active reports whether any replica holds a shard or a permit, or has announced that it can take shards.
func (p jobParts) active() bool { return len(p.shards)+len(p.permits)+len(p.replicas) > 0 }

// explain describes the shards and permits of the job name. It returns "" if none is known.
func (p jobParts) explain(name string) string {
	var sentences []string
	if len(p.shards)+len(p.replicas) > 0 {
		sentences = append(sentences, fmt.Sprintf("%q is split into shards: %s.", name, describeHolders(p.shards, p.replicas)))
	}
	if len(p.permits) > 0 {
		sentences = append(sentences, fmt.Sprintf("%q runs in slots: %s.", name, describeHolders(p.permits, nil)))
	}
	for _, h := range slices.Backward(p.history) {
		if !p.active() {
			return fmt.Sprintf("No shard or slot of %q is held. The last one held was %q: %s%s.%s", name, h.Name, describeEnding(h), text.TimePhrase("at", h.Until), describeLastRun(p.history))
		}
		if h.Outcome == lease.OutcomeFailed {
			sentences = append(sentences, fmt.Sprintf("The last failure was %q on %s%s.", h.Name, text.EscapeLine(h.Owner), text.TimePhrase("at", h.Until)))
			break
		}
	}
	return strings.Join(sentences, " ")
}

// describeHolders returns a phrase such as "3 held (2 by a, 1 by b)". Replicas that hold nothing are listed with 0.
func describeHolders(held []lease.Record, replicas []string) string {
	count := map[string]int{}
	for _, r := range replicas {
		count[r] = 0
	}
	for _, r := range held {
		count[ownerProcess(r.Owner)]++
	}
	var each []string
	for _, owner := range slices.Sorted(maps.Keys(count)) {
		each = append(each, fmt.Sprintf("%d by %s", count[owner], text.EscapeLine(owner)))
	}
	return fmt.Sprintf("%d held (%s)", len(held), strings.Join(each, ", "))
}
