package membership

import (
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// A founder that replaces a cluster without its lease data writes the time to the cluster record. Each server that
// joins copies that time into its identity, so it can report the loss without the registry, and after the founder has
// left. A leader writes the time back if an earlier release or an operator has dropped it from the record.

// lossWarningPeriod is how long a loss of lease data is reported as a warning.
const lossWarningPeriod = 24 * time.Hour

// mayHaveHeldData reports whether the cluster of record may have had lease data. A service's first cluster has none
// until a leader has written the record.
func mayHaveHeldData(record cluster.Record) bool {
	return record.Cluster != "" && (record.Term > 0 || record.Origin != record.Cluster)
}

// recentLoss returns when the cluster of id lost its lease data, if that was within lossWarningPeriod. The time comes
// from the founder's clock, so it may be in the future, and must not be reported for longer because of that.
func recentLoss(id raftstore.Identity, now time.Time) (when string, recent bool) {
	lost := time.Unix(id.DataLost, 0)
	return lost.UTC().Format(time.RFC3339), id.DataLost != 0 && now.Sub(lost).Abs() < lossWarningPeriod
}

// DataLost returns the Unix time at which the service last started without its earlier lease data, or 0.
func (m *Membership) DataLost() int64 { return m.ids.identity().DataLost }
