package replica

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/leases/granter"
)

// Rule 14: a quorum check never counts the voters of an outdated configuration.
func TestReplica_CachedServersStayCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startLeader(t)
		g := granter.New(granter.Config{Term: r.raft.CurrentTerm(), Clock: clock.Monotonic()})
		defer g.Close()
		r.activeGranter.Store(g)
		latest := r.cachedServers(g.Term())
		check := func(when string, want ...string) {
			if got := (Members{servers: latest()}).All(); !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		must := func(err error) {
			if err != nil {
				t.Error(err)
			}
		}
		check("at first", "a", "n1")
		must(r.Add(t.Context(), "n2", Members{}))
		check("after a change", "a", "n1", "n2")

		must(r.changeConfiguration(t.Context(), func() raft.IndexFuture {
			check("before raft knows of a change", "a", "n1", "n2")
			f := r.raft.RemoveServer("n1", 0, 0)
			synctest.Wait()
			check("before the outcome is read", "a", "n2")
			return f
		}))
		check("after that", "a", "n2")

		// This change bypasses Replica.changeConfiguration, as that of a later leader would. The new voter does not
		// respond, so this server steps down.
		r.raft.AddVoter("b", "b", 0, 0)
		<-r.raft.LeaderCh()
		check("after the term", "a", "n2", "b")
	})
}
