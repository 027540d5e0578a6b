package raftlease

import (
	"time"

	"github.com/raftlease/raftlease/internal/history"
	"github.com/raftlease/raftlease/internal/state"
)

// appendPast appends what one log entry did to the grants, for people. at is when the leader wrote it.
func appendPast(events []history.Event, index uint64, at time.Time, cmds []state.Command, results []state.Result) []history.Event {
	add := func(kind history.Kind, l state.Lease) {
		events = append(events, history.Event{At: at, Kind: kind, Index: index, Name: l.Name, Owner: l.Owner, Token: l.Token, TTL: l.TTL})
	}
	for i, c := range cmds {
		if results[i].New {
			add(history.Granted, results[i].Lease)
			if len(c.Data) > 0 {
				events[len(events)-1].Waited, _ = time.ParseDuration(string(c.Data)) // 0 for what this build cannot read
			}
		}
		for _, l := range results[i].Ended {
			switch {
			case c.Kind == state.KindExpire:
				add(history.Expired, l)
			case c.Kind == state.KindBreak:
				add(history.Broken, l)
			case len(c.Data) > 0:
				add(history.HandedOver, l)
			default:
				add(history.Released, l)
			}
			events[len(events)-1].Outcome = c.Outcome()
		}
	}
	return events
}
