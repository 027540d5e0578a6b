package jobs

import (
	"cmp"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// zonePatience is how long replicas may disagree about a time zone's rules without a warning. It is longer than an ordinary rollout.
const zonePatience = 10 * time.Minute

// zoneCheck notices that another replica gets other times from the same expression and zone. The record has only the zone's
// name, so such replicas do not see each other as rivals, and each runs its own times.
type zoneCheck struct {
	compared       time.Time // the record's next time at the last comparison
	firstForeignAt time.Time // when the record first had a next time that this replica does not have
	warned         bool
}

// compareZoneRules logs a lasting disagreement once. A single foreign time proves none, because the replicas from before a
// correct update of the zone database leave one behind.
func (j *job) compareZoneRules(r *jobrecord.Record, now time.Time) {
	z := &j.zoneCheck
	hasNewTime := r.Next.After(now) && !r.Next.Equal(z.compared)
	if j.kind != KindCron || z.warned || !hasNewTime || !j.rules.HasSchedule(r) {
		return
	}
	z.compared = r.Next
	own := onNewStack(func() time.Time { return j.rules.Next(r.Next.Add(-1)) })
	if own.Equal(r.Next) {
		return
	}
	z.firstForeignAt = cmp.Or(z.firstForeignAt, time.Now())
	z.warned = time.Since(z.firstForeignAt) >= zonePatience
	if z.warned {
		j.config.Logger.Warn("replicas disagree about the time zone's rules, and each runs its own times",
			"job", j.name, "zone", r.Zone, "other", r.Next.UTC(), "own", own.UTC(),
			"hint", "give all replicas the same zone database, and name the zone instead of using the local one")
	}
}
