package membership

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/network/rpc"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// wantInOrder checks that text contains parts in this order.
func wantInOrder(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	rest := text
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Errorf("%s is %q, want %q in this order", what, text, parts)
			return
		}
	}
}

// tryAcquire returns the error of an acquire that may take 10 s.
func tryAcquire(s lease.Store) error {
	ctx, cancel := nodetest.WithTimeout(10 * time.Second)
	defer cancel()
	return acquireAt(ctx, s)
}

// Every node names the lost data and the restore, and none blames the network, over which they all respond.
func TestLostDisks_OfAMajority(t *testing.T) {
	live(t, "list abc abc;start abc;write;stop abc;wipe bc;start abc;wait 30", func(l *life) {
		cl := l.Client(client.Config{Addrs: strings.Split(foundersOf("abc"), ",")})
		defer cl.Close()
		messages := map[string]string{"the client's error": fmt.Sprint(tryAcquire(cl))}
		for id, n := range l.Nodes {
			messages["the status of "+id], messages["the error at "+id] = n.Status().Waiting, fmt.Sprint(tryAcquire(n))
		}
		for what, text := range messages {
			wantInOrder(l.T, what, text, "voters have lost their data", "previous directories", "Restoring a cluster")
			if strings.Contains(text, "DNS") || strings.Contains(text, "reachable") {
				l.T.Errorf("%s blames the network: %s", what, text)
			}
		}
	})
}

// A caller that starts again would work without the lost data, so the restore comes first.
func TestLostDisks_OfAllNodes(t *testing.T) {
	live(t, "list abc abc;start abc;write", func(l *life) {
		cl := l.Client(client.Config{Addrs: strings.Split(foundersOf("abc"), ",")})
		defer cl.Close()
		l.must(tryAcquire(cl))
		l.play("stop abc;wipe abc;start abc;wait 30")
		err := tryAcquire(cl)
		if !errors.Is(err, lease.ErrClosed) || rpc.ReasonOf(err) != rpc.OtherCluster {
			l.T.Errorf("got %v, want ErrClosed with the reason %s", err, rpc.OtherCluster)
		}
		wantInOrder(l.T, "the acquire's error", fmt.Sprint(err), "no longer exists", "restore a backup", "open a new client")

		ctx, cancel := nodetest.WithTimeout(time.Second)
		defer cancel()
		_, err = cl.Get(ctx, "job")
		wantInOrder(l.T, "the node's message", fmt.Sprint(err), "has lost its disks", "restore a backup",
			"correct the address; or, if all disks of the cluster were lost and it was formed anew, start the caller again")
		if !errors.Is(err, lease.ErrUnavailable) || rpc.ReasonOf(err) != rpc.OtherCluster {
			l.T.Errorf("got %v, want ErrUnavailable with the reason %s", err, rpc.OtherCluster)
		}
	})
}
