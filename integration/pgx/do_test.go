package pgxfence_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	pgxfence "github.com/raftlease/raftlease/integration/pgx"
	"github.com/raftlease/raftlease/lease"
)

func TestDo_CommitsOnlyOnSuccess(t *testing.T) {
	pool, failure := newDatabase(t), errors.New("failure")
	addOrder := func(end func() error) (err error) {
		defer func() {
			if recover() != nil {
				err = failure
			}
		}()
		return pgxfence.Do(bg, pool, marks, lease.Grant{Name: "orders", Token: 1}, func(tx pgx.Tx) error {
			_, err := tx.Exec(bg, "INSERT INTO orders VALUES ('new')")
			return errors.Join(err, end())
		})
	}
	must(t, addOrder(func() error { return nil }))
	for _, end := range []func() error{func() error { return failure }, func() error { panic(failure) }} {
		if err := addOrder(end); !errors.Is(err, failure) {
			t.Errorf("error %v, want that of the function", err)
		}
	}
	var added int
	must(t, pool.QueryRow(bg, "SELECT count(*) FROM orders WHERE state = 'new'").Scan(&added))
	if inUse := pool.Stat().AcquiredConns(); added != 1 || inUse != 0 {
		t.Errorf("%d new orders and %d connections in use, want 1 and 0", added, inUse)
	}
}

// Each transaction lasts longer than the limit of 30 s. Only those that were silent get an error that names it.
func TestDo_NamesTheLimitThatEndedItsTransaction(t *testing.T) {
	t.Parallel()
	pool := newDatabase(t)
	var cases sync.WaitGroup
	defer cases.Wait()
	for _, c := range []struct{ silent, failsAtTheEnd bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		cases.Go(func() {
			var own error
			err := pgxfence.Do(bg, pool, marks, lease.Grant{Name: fmt.Sprint(c), Token: 1}, func(tx pgx.Tx) error {
				for range 4 {
					<-time.After(8500 * time.Millisecond)
					if !c.silent {
						_, own = tx.Exec(bg, "SELECT 1")
					}
				}
				if c.failsAtTheEnd {
					_, own = tx.Exec(bg, "SELECT 1 / 0")
				}
				return own
			})
			named := strings.Contains(fmt.Sprint(err), "silent for 30 s")
			keepsOwnResult := errors.Is(err, own) || (c.silent && own == nil)
			if named != c.silent || !keepsOwnResult {
				t.Errorf("%+v: error %v", c, err)
			}
		})
	}
}
