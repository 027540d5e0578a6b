package inspect

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
)

func TestLeaseReport_Explain(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	voters := func(silent ...time.Duration) client.Status {
		s := client.Status{ID: "a", Leader: "a"}
		for i, d := range silent {
			s.Members = append(s.Members, client.Member{ID: string(rune('a' + i)), Voter: true, Silent: d})
		}
		return s
	}
	healthy := voters(0, 0, 0)
	noQuorum := voters(0, time.Minute, time.Minute)
	noQuorum.Leader = ""
	restored := voters(0)
	restored.Waiting = "nothing is granted for another 30s, until the leases of the previous cluster have expired"
	full := voters(0)
	full.Limits = []cluster.Limit{{Of: "names", Used: 10, Most: 10}}
	x := lease.Holding{Name: "job", Owner: "x", Token: 1, TTL: 15 * time.Second, Since: ago(time.Hour), Until: ago(10 * time.Minute), End: "released"}
	expired := x
	expired.End = "expired"
	y := lease.Holding{Name: "job", Owner: "y", Token: 2, TTL: 15 * time.Second, Since: ago(10 * time.Minute)}
	live := lease.Record{Name: "job", Owner: "y", Token: 2, TTL: 15 * time.Second, Remaining: 14 * time.Second}
	overdue := live
	overdue.Remaining = 4 * time.Second
	z := []lease.Waiting{{Owner: "z"}, {Owner: "x"}}
	for what, c := range map[string]struct {
		leaseReport
		want string
	}{
		"held": {leaseReport{cluster: healthy, currentRecord: live, history: []lease.Holding{x, y}},
			`Lease "job" is held by y with token 2. It was acquired at 2026-01-02 11:50:00 (10m ago). Before that, x released it. There are no waiters.`},
		"renewal overdue": {leaseReport{cluster: healthy, currentRecord: overdue, history: []lease.Holding{y}, waiters: z},
			`Lease "job" is held by y with token 2. It was acquired at 2026-01-02 11:50:00 (10m ago). It has not been renewed for 11s, and expires in 4s unless it is renewed. There are 2 waiters, and z is next.`},
		"held, but missing from the history": {leaseReport{cluster: healthy, currentRecord: live, waiters: z[:1]},
			`Lease "job" is held by y with token 2. z is waiting for it.`},
		"expired": {leaseReport{cluster: healthy, history: []lease.Holding{expired}},
			`Lease "job" is free: x let it expire at 2026-01-02 11:50:00, and it has not been acquired since.`},
		"no majority": {leaseReport{cluster: noQuorum, history: []lease.Holding{x, y}},
			`Lease "job" cannot be acquired now. 1 of 3 voters is up: no quorum, so leases cannot be granted or renewed until 1 more voter is up; b has been unreachable for 60s, c has been unreachable for 60s. ` +
				`The last holder, y, acquired it at 2026-01-02 11:50:00. That holder cannot renew it and must stop within the TTL of 15s.`},
		"a new cluster": {leaseReport{cluster: restored},
			`Lease "job" cannot be acquired now. 1 of 1 voters is up: nothing is granted for another 30s, until the leases of the previous cluster have expired.`},
		"full": {leaseReport{cluster: full},
			`Lease "job" is free: it cannot be acquired because the cluster has reached its limit of 10 names.`},
	} {
		c.name, c.now = "job", now
		if got := c.explain(); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", what, got, c.want)
		}
	}
}
