package sqltest

import (
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// The database's clock is set back by an hour. The owner keeps its lease for the TTL (G3), but the lease does not last
// an hour longer.
func TestStore_ClockSetBack(t *testing.T) {
	skipIfShort(t)
	const ttl = 2 * time.Second
	forEachDatabaseIn(t, engines, func(t *testing.T, d database) {
		s := d.newStoreWithConfig(t, sqlstore.Config{Limits: lease.Limits{MinTTL: shortTTL}})
		for _, c := range []struct {
			name  string
			after func(g lease.Grant) (lease.Grant, error)
		}{
			{"and the owner dies", func(g lease.Grant) (lease.Grant, error) { return g, nil }},
			{"and the owner renews, and dies", func(g lease.Grant) (lease.Grant, error) { return s.Renew(bg, g, ttl) }},
			{"and the owner renews for less, and dies", func(g lease.Grant) (lease.Grant, error) {
				_, err := s.Renew(bg, g, ttl/2)
				return g, err // the original grant still runs longer
			}},
			{"and the owner acquires again, and dies", func(g lease.Grant) (lease.Grant, error) {
				return s.Acquire(bg, g.Name, g.Owner, ttl)
			}},
		} {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				g := acquire(t, s, c.name, "a", ttl)
				// Moving the stored times forward is equivalent to setting the clock back.
				d.exec(t, "UPDATE "+d.table+" SET expires = expires + 3600000, updated = updated + 3600000 WHERE name = '"+g.Name+"'")
				g, err := c.after(g)
				if err != nil {
					t.Fatal(err)
				}
				eventually(t, "a grant to another owner", func() bool {
					next, err := s.Acquire(bg, g.Name, "b", time.Minute)
					var held *lease.HeldError
					switch {
					case errors.As(err, &held):
						if most := ttl + ttl/500; held.Remaining > most {
							t.Fatalf("the lease is said to last for %v, want at most %v", held.Remaining, most)
						}
						return false
					case err != nil:
						t.Fatal(err)
					case g.Remaining() > 0:
						t.Errorf("b was granted the name while a has %v left (G3)", g.Remaining())
					}
					checkTokenIncreased(t, next, g)
					return true
				})
			})
		}
	})
}
