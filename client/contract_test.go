package client_test

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
)

// contractPatience is long because all cases run at once, in real time, and may share the machine with other work.
const contractPatience = 3 * time.Minute

func TestClient_Contract(t *testing.T) {
	leasetest.Suite{
		Patience: contractPatience,
		Open: func(t testing.TB) lease.Store {
			return dial(t, client.Config{}, startMember(t, newStore(t)).addr)
		},
		Closes: true,
	}.Run(t)
}

// The clients use different members, and some must first skip a dead address.
func TestClient_ContractOverTwoMembers(t *testing.T) {
	store := newStore(t)
	a, b := startMember(t, store), startMember(t, store)
	leasetest.Suite{
		Patience: contractPatience,
		Open:     func(t testing.TB) lease.Store { return dial(t, client.Config{}, loopback.Addr(t), a.addr) },
		Others: func(t testing.TB, _ lease.Store) []lease.Store {
			return []lease.Store{dial(t, client.Config{}, loopback.Addr(t), b.addr), dial(t, client.Config{}, b.addr, a.addr)}
		},
	}.Run(t)
}
