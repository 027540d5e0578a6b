package lease

import (
	"testing"
	"time"
)

// A replica can receive a grant before the watch event that reports it, as on a follower. Its view then still shows the
// shard as free, and the replica must not give up the shard because of that.
func TestSpreader_KeepsAGrantThatIsNewerThanItsView(t *testing.T) {
	s := newSpreader(nil, Job{Name: "x"}, Shards{Names: Numbered(1)}, nil)
	s.holdsPresenceLease, s.view.synced, s.handoverDelay = true, true, 0
	s.view.presences["other"] = presence{replica: replica{owner: "other", weight: 1, presenceToken: 1}, firstSeen: time.Now()}
	s.view.presences[s.presenceLease] = presence{replica: replica{owner: s.job.Owner, weight: 1, presenceToken: 2}}
	s.runs["0"] = &shardRun{grant: Grant{Token: 3}, stop: func(cause error) { t.Errorf("the job is ended: %v", cause) }}
	s.replan(t.Context())
}
