package lease

import (
	"testing"
	"time"
)

// A grant can arrive before the event that tells of it, as on a follower. A plan that still takes
// the shard for free is no reason to move it again.
func TestSpreader_KeepsAGrantThatIsNewerThanItsView(t *testing.T) {
	s := newSpreader(nil, Job{Name: "x"}, Shards{Names: Numbered(1)}, nil)
	s.here, s.view.synced, s.lead = true, true, 0
	s.view.seen["other"] = presence{replica: replica{owner: "other", weight: 1, token: 1}, since: time.Now()}
	s.view.seen[s.presence] = presence{replica: replica{owner: s.job.Owner, weight: 1, token: 2}}
	s.runs["0"] = &shardRun{grant: Grant{Token: 3}, stop: func(cause error) { t.Errorf("the job is ended: %v", cause) }}
	s.decide(t.Context())
}
