package lease

import (
	"testing"
	"time"
)

// A grant can arrive before the event that reports it, as on a follower. A plan that still considers the shard free
// must not move it again.
func TestSpreader_KeepsAGrantThatIsNewerThanItsView(t *testing.T) {
	s := newSpreader(nil, Job{Name: "x"}, Shards{Names: Numbered(1)}, nil)
	s.present, s.view.synced, s.handoverDelay = true, true, 0
	s.view.presences["other"] = presence{replica: replica{owner: "other", weight: 1, token: 1}, since: time.Now()}
	s.view.presences[s.presenceLease] = presence{replica: replica{owner: s.job.Owner, weight: 1, token: 2}}
	s.runs["0"] = &shardRun{grant: Grant{Token: 3}, stop: func(cause error) { t.Errorf("the job is ended: %v", cause) }}
	s.replan(t.Context())
}
