package sqltest

import (
	"testing"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
	"github.com/raftlease/raftlease/sqlstore"
)

// Case 13 (G4): every statement hangs on a row that another session has locked.
func TestStore_CutOff(t *testing.T) {
	skipIfShort(t)
	forEachDatabase(t, func(t *testing.T, d database) {
		s := d.newStoreWithConfig(t, sqlstore.Config{})
		leasetest.CutOff(t, s, func(g lease.Grant) { d.lockRow(t, g.Name) })
	})
}
