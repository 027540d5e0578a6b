package membership

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// Record.SavedData holds a copy of the lease data only while no cluster can change that data. The copy is therefore
// never stale, and at most one cluster serves with it. Three rules ensure this, and spec/membership checks each:
//
//   - Only a cluster's sole voter writes a copy, after Raft has stopped (retire).
//   - That voter first notes the retirement on its disk. If the disk returns, it removes the copy before it starts Raft
//     (undoRetirement).
//   - A founder keeps the copy in the record that it claims, so that the next founder finds it if this one is lost. As
//     the leader it removes the copy, by compare-and-swap, before it proposes its first entry (reserveFirstToken).
//
// A server that cannot decrypt the copy forms no cluster (claimRecord), so a wrong secret loses nothing.

const (
	// MaxSavedBytes limits the compressed lease data. In base64 that leaves 90 KiB of a ConfigMap's 1 MiB.
	MaxSavedBytes = 700 << 10
	// savableCheckInterval is the shortest time between two checks whether the data could be saved.
	savableCheckInterval = 15 * time.Second
	// savableCheckPauseFactor, times the duration of a check, is the pause after it. Checks take 1% of a CPU at most.
	savableCheckPauseFactor = 100

	// historyDropped is logged by the voter that saves such a copy, and by the founder that starts with it.
	historyDropped = "the saved lease data lacks some history of jobs, which did not fit into the cluster record"
)

// The reasons why lease data cannot be saved.
var (
	ErrTooLarge = fmt.Errorf("the data exceeds the %d KiB that the cluster record can hold after compression: "+
		"delete unused data, or use persistent volumes", MaxSavedBytes>>10)
	ErrNoSecret = errors.New("the cluster has no shared secret to encrypt a copy with: use a secret or persistent volumes")
)

// savability is the result of DataKeeper.Check. The zero value means that this node does not check.
type savability struct {
	checked bool
	size    int
	err     error
}

// isNearLimit reports whether more than four fifths of the limit are used, as for the quotas.
func (s savability) isNearLimit() bool { return s.size > MaxSavedBytes-MaxSavedBytes/5 }

// warning returns the kind and text of the warning that s calls for, or "". The text omits the size, so that it does not
// change at every check.
func (s savability) warning() (kind, text string) {
	const wouldBeLost = "lease data would be lost if all replicas stopped, because "
	switch {
	case errors.Is(s.err, ErrNoSecret):
		return cluster.WarningNoSecret, wouldBeLost + s.err.Error()
	case s.err != nil:
		return cluster.WarningDataTooLarge, wouldBeLost + s.err.Error()
	case s.isNearLimit():
		return cluster.WarningDataTooLarge, fmt.Sprintf("lease data takes more than 80%% of the %d KiB that can be saved "+
			"when all replicas stop, even without the history of jobs: delete unused data, or use persistent volumes", MaxSavedBytes>>10)
	}
	return "", ""
}

// DataKeeper converts between this server's lease data and cluster.Record.SavedData. origin is the service's origin.
type DataKeeper interface {
	// Check returns ErrTooLarge or ErrNoSecret if Save would do so for the current data. size is how much of
	// MaxSavedBytes a copy takes without the history of jobs; far beyond that limit, it is only a lower bound.
	Check() (size int, err error)
	// Save returns a copy of the data after all entries of the log. Raft must have stopped.
	Save(origin string, now time.Time) (DataCopy, error)
	// Open reads a copy. It returns nil if the cluster had no data.
	Open(saved, origin string) (*SavedData, error)
}

// DataCopy is the lease data as a stopping voter writes it to the cluster record.
type DataCopy struct {
	Text      string // the value of Record.SavedData
	NextToken uint64 // the token counter
	Omitted   string // the history of jobs that was given up so that the rest fits; "" if none
}

// SavedData is a readable copy of the lease data of a stopped cluster.
type SavedData struct {
	At      time.Time // when it was saved
	Index   uint64    // the log index at which a new cluster starts with it
	Omitted string    // as in DataCopy
	// Install stores the identity of a founder and the data in the empty data directory, in one atomic write.
	Install func(raftstore.Identity) error
}

// inheritData sets the saved data and the time of the last loss in own, the record with which this server replaces
// previous. It returns the data with which the cluster starts, or nil. The two records are equal if an earlier attempt
// has written own.
func (rs *clusterResolver) inheritData(own *cluster.Record, previous cluster.Record) (saved *SavedData, unreadable error) {
	own.DataLost = previous.DataLost
	if previous.SavedData != "" {
		own.SavedData = previous.SavedData
		return rs.cfg.Data.Open(previous.SavedData, previous.Origin)
	}
	if previous.Cluster != own.Cluster && mayHaveHeldData(previous) {
		own.DataLost = rs.cfg.Date().Unix()
	}
	return nil, nil
}

// installSavedData fills the data directory of the founder id with the data that resolveFromRegistry has found, if any.
func (rs *clusterResolver) installSavedData(id *raftstore.Identity) error {
	saved := rs.savedData
	if saved == nil {
		return nil
	}
	rs.savedData, id.StartIndex = nil, saved.Index
	if err := saved.Install(*id); err != nil {
		return fmt.Errorf("store the lease data of the previous cluster: %w", err)
	}
	// The date exposes an old copy that a restore of the registry's storage has revived.
	rs.cfg.Logger.Info("starting with the lease data that the previous cluster saved", "saved", saved.At.Format(time.RFC3339))
	if saved.Omitted != "" {
		rs.cfg.Logger.Warn(historyDropped, "dropped", saved.Omitted)
	}
	return nil
}

// A founder that replaces a cluster without its lease data writes the time to the cluster record. Each server that
// joins copies that time into its identity, so it can report the loss without the registry, and after the founder has
// left. A leader writes the time back if the stored record lacks it, as one that was rolled back or predates the field.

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
