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
	forEachDatabase(t, func(t *testing.T, d database) { contractSuite(d, sqlstore.Config{}).Run(t) })
}

// With a short TTL, the contract suite exercises more expiries in the same time.
func TestStore_ContractWithShortLeases(t *testing.T) {
	skipIfShort(t)
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		contractSuite(d, sqlstore.Config{Limits: lease.Limits{MinTTL: 200 * time.Millisecond}}).Run(t)
	})
}

// contractSuite returns the contract suite for several stores that share one table, as separate processes would. A
// store keeps all state in the database, so reopening just opens another store.
func contractSuite(d database, c sqlstore.Config) leasetest.Suite {
	return contractSuiteOf(func(t testing.TB) lease.Store { return d.newStoreOnPool(t, d.newPool(t), c) }, c.Limits.MinTTL)
}

func contractSuiteOf(another func(testing.TB) lease.Store, minTTL time.Duration) leasetest.Suite {
	return leasetest.Suite{
		MinTTL:   minTTL,
		Patience: 2 * time.Minute, // generous, because the servers of all databases run at the same time
		Open:     another,
		Closes:   true,
		Others:   func(t testing.TB, _ lease.Store) []lease.Store { return []lease.Store{another(t)} },
		Reopen:   func(t testing.TB, _ lease.Store) lease.Store { return another(t) },
	}
}

// On MySQL and MariaDB, the connections of Connect take a shorter path than those of a pool that is passed to Open.
func TestConnect_Contract(t *testing.T) {
	forEachDatabaseIn(t, []string{"mariadb", "mysql"}, func(t *testing.T, d database) {
		connect := func(t testing.TB) lease.Store {
			s, err := sqlstore.Config{Table: d.table, CreateTable: true, Limits: lease.Limits{MinTTL: shortTTL}}.Connect(bg, d.driver, d.dsn)
			must(t, err)
			t.Cleanup(func() { s.Close() })
			return s
		}
		contractSuiteOf(connect, shortTTL).Run(t)
	})
}
