package membership

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/internal/testkit/seed"
)

// put writes data through the cluster that serves, and returns the token of its grant, or 0 if none serves.
func (l *life) put(data string) (token uint64) {
	for _, n := range l.serving() {
		g, ctx := nodetest.Acquire(l.T, n, "kept", "owner"), nodetest.Context(l.T)
		l.must(errors.Join(n.Put(ctx, g, []byte(data)), n.Release(ctx, g)))
		token = g.Token
	}
	l.wait(2)
	return token
}

// checkServes checks that one cluster serves data, and that its next token is above token.
func (l *life) checkServes(data string, token uint64) {
	l.T.Helper()
	if len(l.serving()) != 1 {
		l.T.Fatalf("%d clusters serve", len(l.serving()))
	}
	for _, n := range l.serving() {
		if r, err := n.Get(nodetest.Context(l.T), "kept"); err != nil || string(r.Data) != data {
			l.T.Errorf("the cluster serves %q (%v), want %q", r.Data, err, data)
		}
	}
	if next := l.put(data); next <= token {
		l.T.Errorf("got the token %d after %d", next, token)
	}
}

// restoreBestCopy follows the manual's procedure on all hosts, with the best copy of a cluster and this list of founders.
func (l *life) restoreBestCopy(clusterID, founders, hosts string) {
	o := &operator{history: &history{life: l, rand: seed.Rand(l.T).Rand, off: without(historyHosts, founders)}}
	l.play("stop " + hosts)
	o.moveAway(hosts)
	host := o.restore(bestCopy(o.listCopies(), clusterID))
	l.play("list " + founders + " " + hosts + ";start " + host + without(hosts, host) + ";wait 50")
}

// G2: to give up a recovery, the operator restores the best copy of the old cluster. That keeps the latest old data, whether
// or not its members have yielded, and keeps tokens rising. The founder c is behind.
func TestLife_GivingUpARecovery(t *testing.T) {
	for _, returned := range []string{"", "c", "ab", "abc"} {
		t.Run("returned "+returned, func(t *testing.T) {
			live(t, "list abc abcs;start abcs;write;stop c", func(l *life) {
				l.put("today")
				old := l.Nodes["a"].Status().Cluster
				l.play("stop abs;recover s;list s s;start s;wait 40")
				token := l.put("new")
				for id := range strings.SplitSeq(returned, "") {
					l.play("start " + id + ";wait 10")
				}
				l.restoreBestCopy(old, "abc", "abcs")
				l.checkServes("today", token)
			})
		})
	}
}

// G2: the repair of a second cluster keeps the data of a, with tokens above those of the younger cluster on n. That holds
// although the log of n is longer.
func TestLife_RepairingASecondCluster(t *testing.T) {
	for _, c := range []struct{ script, founders, hosts string }{
		{"list - abn;start a;write;start bn", "abn", "abn"},
		{"list abc abc;start abc;write;list nst nst;start nst", "abc", "abcnst"},
		{"list abc abc;start abc;write;list nst nst;start nst", "abcns", "abcnst"},
	} {
		live(t, c.script+";wait 10", func(l *life) {
			var token uint64
			for i := range 30 {
				token = nodetest.Acquire(l.T, l.Nodes["n"], fmt.Sprint("busy", i), "owner").Token
			}
			l.restoreBestCopy(l.Nodes["a"].Status().Cluster, c.founders, c.hosts)
			l.checkServes("data", token)
		})
	}
}

// The successor is lost before the founders have joined, and a was behind. The files that they have kept are the last copies.
func TestLife_AdviceKeepsTheLastCopies(t *testing.T) {
	live(t, "list abc abcs;start abcs;write;stop a", func(l *life) {
		token, old := l.put("today"), l.Nodes["b"].Status().Cluster
		l.play("stop bcs;recover s;list s s;start s;wait 10;start abc;wait 10;stop s;wipe s;wait 20")
		advice := l.Nodes["a"].Status().Waiting
		if !strings.Contains(advice, raftstore.DiscardedFiles) || !strings.Contains(advice, raftstore.RestoreProcedure) {
			l.T.Errorf("node a waits for %q", advice)
		}
		l.restoreBestCopy(old, "abc", "abc")
		l.checkServes("today", token)
	})
}

// G2: a replaced single voter does not grant while its successor waits for its disk after a power cut.
func TestLife_ReplacedVoterDoesNotGrant(t *testing.T) {
	live(t, "list - a;start a;write;list ab ab;restart a;stop a;restore b;start b;wait 40", func(l *life) {
		token := l.put("new")
		l.play("cut b;start ba;wait 3")
		if stale := l.put("stale"); stale != 0 {
			l.T.Errorf("got the token %d after %d", stale, token)
		}
		l.play("wait 15;stop a;start a;wait 15") // as a supervisor would
		l.checkServes("new", token)
	})
}

// After a restart, a recovered node does not claim that it still waits for the old leases.
func TestLife_NoStartWaitAfterARestart(t *testing.T) {
	live(t, "list - a;start a;write;stop a;recover a;start a;wait 45;restart a;wait 10", func(l *life) {
		if err := nodetest.Parts(l.Nodes["a"]).Members.StartWait(); err != nil {
			l.T.Errorf("calls that time out report: %v", err)
		}
	})
}
