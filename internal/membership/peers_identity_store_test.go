package membership

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
)

// finalRegistry reports every place as lost, even after its replica has returned.
type finalRegistry struct{ cluster.Registry }

func (finalRegistry) Gone(context.Context, string) (bool, error) { return true, nil }

// A reset skips the backup only if the lease data lives on, in the cluster or in its record.
func TestMarkForReset_SkipsTheBackupOnlyIfTheDataLivesOn(t *testing.T) {
	remove := func(m *Membership) error {
		return m.resolver.checkStillMember(fakePeers{"b:7400": {Cluster: "x", IsLeader: true, Term: 1}})
	}
	for name, c := range map[string]struct {
		mark func(*Membership) error
		skip bool
	}{
		"removed":              {remove, true},
		"ephemeral, saved":     {func(m *Membership) error { return m.disableDirectory(true) }, true},
		"ephemeral, not saved": {func(m *Membership) error { return m.disableDirectory(false) }, false},
		"replaced in the record": {func(m *Membership) error {
			m.ids.id.Origin = "x"
			return m.recordKeeper.checkRecord(cluster.Record{Cluster: "y", Origin: "x", Generation: 2})
		}, false},
		"declared lost for good": {func(m *Membership) error {
			m.cfg.Cluster = cluster.Recorded(finalRegistry{clustertest.NewMemory(1).Start("a")})
			m.ids.id.RetiredTTL = minRecordedTTL
			return m.resolver.withdrawDeclaration(context.Background(), "volume-a")
		}, false},
		"replaced, then removed": {func(m *Membership) error {
			return errors.Join(m.ids.markForBackupAndReset(errors.New("replaced")), remove(m))
		}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newRestartedVoter(t, threeFounders, nil)
			m.ids.id.Member = true
			err := c.mark(m)
			if id := m.cfg.Store.Identity(); !id.ResetOnStart || id.SkipBackup != c.skip {
				t.Errorf("%s: reset %t, skip %t (%v); want true, %t", name, id.ResetOnStart, id.SkipBackup, err, c.skip)
			}
		})
	}
}

// Open does not return the error of a node that finds its successor while it starts, so the node logs the reason.
func TestMarkForReset_IsLoggedDuringAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRestartedVoter(t, threeFounders, fakePeers{"b:7400": {From: runningServer("b"), Cluster: "y", Predecessors: []string{"x"}}})
		var warnings strings.Builder
		m.cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &warnings, Level: hclog.Warn})
		if _, err := m.ResolveCluster(t.Context()); !errors.Is(err, ErrRemoved) || !strings.Contains(warnings.String(), "has replaced this one") {
			t.Errorf("got %v and the warnings %q", err, &warnings)
		}
	})
}
