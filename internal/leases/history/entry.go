package history

import (
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// AppendEntry appends the events of one applied log entry to events. at is when the leader wrote the entry.
func AppendEntry(events []Event, index uint64, at time.Time, cmds []state.Command, results []state.Result) []Event {
	add := func(kind Kind, l state.Lease) {
		events = append(events, Event{At: at, Kind: kind, Index: index, Name: l.Name, Owner: l.Owner, Token: l.Token, TTL: l.TTL})
	}
	for i, c := range cmds {
		if results[i].New {
			add(Granted, results[i].Lease)
			if waited := c.WaitedText(); waited != "" {
				events[len(events)-1].Waited, _ = time.ParseDuration(waited) // 0 if this build cannot parse it
			}
		}
		for _, l := range results[i].Ended {
			switch {
			case c.Kind == state.KindExpire:
				add(Expired, l)
			case c.Kind == state.KindBreak:
				add(Broken, l)
			case c.HandoverTarget() != "":
				add(HandedOver, l)
			default:
				add(Released, l)
			}
			events[len(events)-1].Outcome = c.Outcome()
		}
	}
	return events
}
