package sqltest

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
	"github.com/raftlease/raftlease/sqlstore"
)

func TestStore_Contract(t *testing.T) {
	skipIfShort(t)
	onEach(t, func(t *testing.T, d database) { contract(d, sqlstore.Config{}).Run(t) })
}

// Short leases expire more often in the same time.
func TestStore_ContractWithShortLeases(t *testing.T) {
	skipIfShort(t)
	onEachOf(t, engines, func(t *testing.T, d database) {
		contract(d, sqlstore.Config{Limits: lease.Limits{MinTTL: 200 * time.Millisecond}}).Run(t)
	})
}

// contract returns the suite for several stores on one table, as in separate processes. A store keeps all state in the
// database, so reopening just opens another store.
func contract(d database, c sqlstore.Config) leasetest.Suite {
	another := func(t testing.TB) lease.Store { return d.storeOn(t, d.newPool(t), c) }
	return leasetest.Suite{
		MinTTL:   c.Limits.MinTTL,
		Patience: 2 * time.Minute, // the servers of all databases run at once
		Open:     another,
		Closes:   true,
		Others:   func(t testing.TB, _ lease.Store) []lease.Store { return []lease.Store{another(t)} },
		Reopen:   func(t testing.TB, _ lease.Store) lease.Store { return another(t) },
	}
}
