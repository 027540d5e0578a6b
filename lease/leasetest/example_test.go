package leasetest_test

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
	"github.com/raftlease/raftlease/memstore"
)

// Run the suite from a test in your store's package. It needs a *testing.T, so this example only
// declares the test function.
func ExampleTestStore() {
	_ = func(t *testing.T) { // func TestContract(t *testing.T)
		leasetest.TestStore(t, func(t testing.TB) lease.Store {
			s := memstore.New() // open your store here
			t.Cleanup(func() { s.Close() })
			return s
		})
	}
}

// Suite enables more cases, and can shorten the waits for an expiry.
func ExampleSuite() {
	_ = func(t *testing.T) { // func TestContract(t *testing.T)
		leasetest.Suite{
			Open: func(t testing.TB) lease.Store {
				s, err := memstore.Open(memstore.Config{Limits: lease.Limits{MinTTL: 100 * time.Millisecond}})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { s.Close() })
				return s
			},
			MinTTL: 100 * time.Millisecond,
			Closes: true,
		}.Run(t)
	}
}
