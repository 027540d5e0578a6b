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

// timedTown counts greetings by when they are sent.
type timedTown struct {
	town
	mu sync.Mutex
	at map[time.Time]int
}

func (t *timedTown) Hello(_ context.Context, address string, _ Probe) (Greeting, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at[time.Now()]++
	return Greeting{From: Server{Disk: address}}, nil
}

// G8: anybody can name addresses. They are not all greeted at once, yet a round reaches as many as there may be.
func TestGreet_SpreadsALongRound(t *testing.T) {
	m, others := newcomer(t, cluster.Founders("a:7400"), nil), &timedTown{at: map[time.Time]int{}}
	m.cfg.Calls = others
	synctest.Test(t, func(t *testing.T) {
		addresses := make([]string, maxServers+2*maxCallers)
		for i := range addresses {
			addresses[i] = fmt.Sprintf("host%d:7400", i)
		}
		began := time.Now()
		answers := m.greet(t.Context(), addresses)
		if took := time.Since(began); len(answers) != len(addresses) || took > greetTimeout/2 {
			t.Errorf("%d of %d answers after %v", len(answers), len(addresses), took)
		}
		if others.at[began] != greetAtOnce || len(others.at) != 1+len(addresses)-greetAtOnce {
			t.Errorf("%d greetings at once, and %d later times", others.at[began], len(others.at)-1)
		}
	})
}
