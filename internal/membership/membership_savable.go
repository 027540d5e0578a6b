package membership

import (
	"context"
	"errors"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/consensus/replica"
)

// WatchSavable keeps SavedSize and the warnings about saving the lease data up to date, until ctx ends. Only a leader whose
// volume ends with its replica checks.
func (m *Membership) WatchSavable(ctx context.Context, r *replica.Replica) {
	if _, classifies := m.cfg.Cluster.Registry().(cluster.Classifier); !classifies && !m.cfg.Ephemeral {
		return
	}
	for pause := time.Duration(0); ; {
		if !wait.Sleep(ctx, pause+clock.UntilTick(savableCheckInterval)) {
			return
		}
		var now savability
		began := time.Now()
		if r.Serves() && m.local.isEphemeral() {
			now.size, now.err = m.cfg.Data.Check()
			now.checked = true
		}
		pause = (time.Since(began) * savableCheckPauseFactor).Truncate(savableCheckInterval)
		switch previous := m.warnings.setSavability(now); {
		case now.err != nil && now.err != previous.err:
			m.cfg.Logger.Warn("lease data would be lost if all replicas stopped", "why", now.err)
		case now.err == nil && now.isNearLimit() && !previous.isNearLimit():
			m.cfg.Logger.Warn("lease data is near the limit of what can be saved when all replicas stop: delete unused data, or use persistent volumes",
				"bytes", now.size, "limit", MaxSavedBytes)
		}
	}
}

// SavedSize returns how much of MaxSavedBytes the lease data took at the last check, without the history of jobs. known is
// false unless this node is a leader that would save the data.
func (m *Membership) SavedSize() (size int, known bool) {
	s := m.warnings.lastSavability()
	return s.size, s.checked && !errors.Is(s.err, ErrNoSecret)
}
