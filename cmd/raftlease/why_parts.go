package main

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// presenceName matches the lease with which a replica of lease.Spread announces itself.
var presenceName = regexp.MustCompile(`^(.+)/replica/[0-9a-f]{16}/\d+/[^/]+$`)

// isInternal reports whether a lease is bookkeeping of raftlease rather than a user's work.
func isInternal(name string) bool { return presenceName.MatchString(name) }

// parts are the leases of a job that is split into shards or slots. Such a job never holds the
// lease with its own name.
type parts struct {
	shards, slots []lease.Record // held
	replicas      []string       // of lease.Spread
	past          []lease.Holding
}

// askParts reads the shards and slots of the job name. Without a leader it reads a member's own state.
func askParts(ctx context.Context, to *client.Client, name string, leader bool) (p parts, err error) {
	if lease.CheckName(name+"/slot/1") != nil {
		return p, nil // too long to have any
	}
	var all []lease.Record
	if leader {
		all, err = to.List(ctx, name+"/")
	} else {
		all, _, err = to.ListStale(ctx, name+"/")
	}
	if err != nil {
		return p, err
	}
	for _, r := range all {
		switch {
		case !r.Held():
		case strings.HasPrefix(r.Name, name+"/shard/"):
			p.shards = append(p.shards, r)
		case strings.HasPrefix(r.Name, name+"/slot/"):
			p.slots = append(p.slots, r)
		case strings.HasPrefix(r.Name, name+"/replica/") && isInternal(r.Name):
			p.replicas = append(p.replicas, process(r.Owner))
		}
	}
	p.past, err = to.History(ctx, "", 0)
	p.past = slices.DeleteFunc(p.past, func(h lease.Holding) bool {
		return h.End == "" || !strings.HasPrefix(h.Name, name+"/shard/") && !strings.HasPrefix(h.Name, name+"/slot/")
	})
	slices.SortStableFunc(p.past, func(a, b lease.Holding) int { return a.Until.Compare(b.Until) })
	return p, err
}

// process removes the random suffix that lease.Run adds to an owner.
func process(owner string) string {
	if i := strings.LastIndexByte(owner, '/'); i > 0 {
		return owner[:i]
	}
	return owner
}

// active reports whether any replica works on the job or is ready to.
func (p parts) active() bool { return len(p.shards)+len(p.slots)+len(p.replicas) > 0 }

// why describes the shards and slots of the job name. It returns "" if none is known.
func (p parts) why(name string) string {
	var text []string
	if len(p.shards)+len(p.replicas) > 0 {
		text = append(text, fmt.Sprintf("%q is split into shards: %s.", name, holders(p.shards, p.replicas)))
	}
	if len(p.slots) > 0 {
		text = append(text, fmt.Sprintf("%q runs in slots: %s.", name, holders(p.slots, nil)))
	}
	for _, h := range slices.Backward(p.past) {
		if !p.active() {
			return fmt.Sprintf("No shard or slot of %q is held. The last one held was %q: %s%s.%s", name, h.Name, ending(h), at("at", h.Until), lastRun(p.past))
		}
		if h.Outcome == lease.OutcomeFailed {
			text = append(text, fmt.Sprintf("The last failure was %q on %s%s.", h.Name, line(h.Owner), at("at", h.Until)))
			break
		}
	}
	return strings.Join(text, " ")
}

// holders says how many of the held leases each process has. It also lists the replicas that have none.
func holders(held []lease.Record, replicas []string) string {
	count := map[string]int{}
	for _, r := range replicas {
		count[r] = 0
	}
	for _, r := range held {
		count[process(r.Owner)]++
	}
	var each []string
	for _, owner := range slices.Sorted(maps.Keys(count)) {
		each = append(each, fmt.Sprintf("%d by %s", count[owner], line(owner)))
	}
	return fmt.Sprintf("%d held (%s)", len(held), strings.Join(each, ", "))
}
