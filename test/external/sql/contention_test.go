package sqltest

import (
	"errors"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// forEachErrorProneSetting runs a test on every database with settings that make errors likely: a busy SQLite fails at
// once, and PostgreSQL rejects transactions that it cannot serialize. It also sets unusual values for settings that
// must not affect the store.
func forEachErrorProneSetting(t *testing.T, test func(t *testing.T, d database)) {
	t.Helper()
	skipIfShort(t)
	t.Run("sqlite without a busy timeout", func(t *testing.T) {
		test(t, openSQLiteWith(t, "&_pragma=busy_timeout(0)"))
	})
	t.Run("postgres with serialisable transactions", func(t *testing.T) {
		test(t, openPostgresWith(t, " default_transaction_isolation=serializable timezone=Asia/Kathmandu"+
			" default_query_exec_mode=simple_protocol")) // the mode that poolers in transaction mode require
	})
	t.Run("mariadb with open transactions", func(t *testing.T) {
		test(t, openMariaDBWith(t, "&autocommit=0&tx_isolation='SERIALIZABLE'&time_zone='-03:30'&sql_mode=''"+
			"&innodb_lock_wait_timeout=1"))
	})
	t.Run("mariadb with other rules", func(t *testing.T) {
		test(t, openMariaDBWith(t, "&interpolateParams=true&clientFoundRows=true&tx_isolation='READ-UNCOMMITTED'"+
			"&sql_mode='ORACLE,ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES,EMPTY_STRING_IS_NULL,SIMULTANEOUS_ASSIGNMENT,"+
			"PAD_CHAR_TO_FULL_LENGTH,HIGH_NOT_PRECEDENCE,NO_UNSIGNED_SUBTRACTION'"))
	})
	t.Run("mysql with open transactions and other rules", func(t *testing.T) {
		test(t, openMySQLWith(t, "&autocommit=0&transaction_isolation='READ-COMMITTED'&time_zone='-03:30'&clientFoundRows=true"+
			"&sql_safe_updates=1&sql_auto_is_null=1&sql_mode='ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES,HIGH_NOT_PRECEDENCE'"))
	})
	t.Run("sqlserver with NOCOUNT", func(t *testing.T) { test(t, openSQLServerWith(t, "sqlserver nocount")) })
}

// Case 24: retryable errors never reach the caller.
func TestStore_ContractOnHostileDatabases(t *testing.T) {
	forEachErrorProneSetting(t, func(t *testing.T, d database) {
		contractSuite(d, sqlstore.Config{Timeout: time.Minute}).Run(t) // many callers retry for one lock, in one pool
	})
}

// Case 24, G1: of 64 concurrent first acquires of a name, one wins, and the errors of all others name the winner.
func TestStore_FirstAcquires(t *testing.T) {
	const contenders, handles, rounds = 64, 4, 10
	run := func(t *testing.T, d database) {
		stores := []*sqlstore.Store{d.newStore(t)}
		for len(stores) < handles {
			stores = append(stores, d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{}))
		}
		for round := range rounds {
			name := fmt.Sprint("job ", round)
			won := make([]lease.Grant, contenders)
			refused := make([]*lease.HeldError, contenders)
			var all sync.WaitGroup
			for i := range contenders {
				all.Go(func() {
					var err error
					won[i], err = stores[i%handles].Acquire(bg, name, fmt.Sprint("owner ", i), time.Hour)
					if err != nil && !errors.As(err, &refused[i]) {
						t.Errorf("contender %d: %v", i, err)
					}
				})
			}
			all.Wait()
			checkOneWinner(t, won, refused)
		}
	}
	forEachDatabase(t, run)
	forEachErrorProneSetting(t, run)
}

func checkOneWinner(t testing.TB, won []lease.Grant, refused []*lease.HeldError) {
	t.Helper()
	var winner lease.Grant
	for _, g := range won {
		switch {
		case g.Token == 0:
		case winner.Token != 0:
			t.Errorf("%q won with token %d and %q with %d (G1)", winner.Owner, winner.Token, g.Owner, g.Token)
		default:
			winner = g
		}
	}
	if winner.Token == 0 {
		t.Fatal("no contender won")
	}
	for i, h := range refused {
		if h != nil && (h.Owner != winner.Owner || h.Token != winner.Token) {
			t.Errorf("contender %d was refused for %q with token %d, want %q, %d", i, h.Owner, h.Token, winner.Owner, winner.Token)
		}
	}
}

var grantCount = flag.Int("grants", 300, "how many grants TestStore_TokensRise makes")

// G2: tokens increase over many grants to different owners through different stores.
func TestStore_TokensRise(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d database) {
		stores := []*sqlstore.Store{d.newStore(t), d.newStoreOnPool(t, d.newPool(t), sqlstore.Config{})}
		var last uint64
		for i := range *grantCount {
			s := stores[i%len(stores)]
			g := acquire(t, s, "job", fmt.Sprint("owner ", i%3), time.Hour)
			if g.Token <= last {
				t.Fatalf("token %d after %d", g.Token, last)
			}
			last = g.Token
			release(t, s, g)
		}
	})
}
