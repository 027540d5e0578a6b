package replica

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/granter"
)

// Rule 14: a confirm round never counts in a configuration that is no longer the latest.
func TestReplica_LatestIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := leads(t)
		g := granter.New(granter.Config{Term: r.raft.CurrentTerm(), Clock: clock.Monotonic()})
		defer g.Close()
		r.leading.Store(g)
		latest := r.latestIn(g.Term())
		has := func(when string, want ...string) {
			if got := (Members{servers: latest()}).All(); !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		must := func(err error) {
			if err != nil {
				t.Error(err)
			}
		}
		has("at first", "a", "n1")
		must(r.Add(t.Context(), "n2", Members{}))
		has("after a change", "a", "n1", "n2")

		must(r.change(t.Context(), func() raft.IndexFuture {
			has("before raft knows of a change", "a", "n1", "n2")
			f := r.raft.RemoveServer("n1", 0, 0)
			synctest.Wait()
			has("before its outcome is taken", "a", "n2")
			return f
		}))
		has("after that", "a", "n2")

		// Not through Replica.change, like that of a later leader. The new voter is silent, so this server steps down.
		r.raft.AddVoter("b", "b", 0, 0)
		<-r.raft.LeaderCh()
		has("after the term", "a", "n2", "b")
	})
}
