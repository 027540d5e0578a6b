package cluster

import (
	"os"
	"path/filepath"
	"testing"
)

// TestBoltDB repeats the contract, crash and disk fault tests with raft-boltdb as the log store of every node.
func TestBoltDB(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: clusters of processes")
	}
	t.Parallel()
	t.Run("IsInUse", func(t *testing.T) {
		c := startCluster(t, nil, "a")
		if _, err := os.Stat(filepath.Join(c.dir, "a", "raft-boltdb.db")); err != nil {
			t.Error(err)
		}
	})
	t.Run("Contract", TestProcesses_ContractThroughClients)
	t.Run("LeaderIsKilled", TestProcesses_LeaderIsKilled)
	t.Run("AllAreKilled", TestProcesses_AllAreKilled)
	t.Run("DiskHangs", TestProcesses_DiskHangs)
	t.Run("DiskIsFull", TestProcesses_DiskIsFull)
	t.Run("SyncFails", TestProcesses_SyncFails)
	t.Run("SyncFailsAtALeaderChange", TestProcesses_SyncFailsAtALeaderChange)
}
