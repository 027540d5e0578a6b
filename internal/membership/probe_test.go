package membership

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// timedPeers counts greetings by when they are sent.
type timedPeers struct {
	fakePeers
	mu sync.Mutex
	at map[time.Time]int
}

func (t *timedPeers) Hello(_ context.Context, address string, _ Probe) (Greeting, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at[time.Now()]++
	return Greeting{From: Server{Disk: address}}, nil
}

// G8: anybody can name addresses. They are not all greeted at once, yet a round reaches as many as there may be.
func TestProbe_PacesLongRound(t *testing.T) {
	m, others := newTestMembership(t, cluster.Founders("a:7400"), nil), &timedPeers{at: map[time.Time]int{}}
	m.cfg.Calls = others
	synctest.Test(t, func(t *testing.T) {
		addresses := make([]string, maxServers+2*maxCallers)
		for i := range addresses {
			addresses[i] = fmt.Sprintf("host%d:7400", i)
		}
		began := time.Now()
		responses := m.probe(t.Context(), addresses)
		if took := time.Since(began); len(responses) != len(addresses) || took > probeTimeout/2 {
			t.Errorf("%d of %d answers after %v", len(responses), len(addresses), took)
		}
		if others.at[began] != probeBurst || len(others.at) != 1+len(addresses)-probeBurst {
			t.Errorf("%d greetings at once, and %d later times", others.at[began], len(others.at)-1)
		}
	})
}
