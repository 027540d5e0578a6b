package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// explains checks that the health and the calls of every running node in ids give this reason, and blame nothing else.
func (l *life) explains(ids, reason string) {
	l.T.Helper()
	for id := range strings.SplitSeq(ids, "") {
		n := l.Nodes[id]
		health := fmt.Sprint(n.Health())
		ctx, cancel := nodetest.WithTimeout(time.Second)
		_, err := n.Acquire(ctx, "job", id, time.Second)
		cancel()
		if !strings.Contains(health, reason) || !strings.Contains(fmt.Sprint(err), reason) {
			l.T.Errorf("node %s has the health %q and the error %q, want %q", id, health, err, reason)
		}
		if strings.Contains(health, "is the leader") && n.Status().Leader != id {
			l.T.Errorf("the follower %s has the health %q", id, health)
		}
	}
}

// A first start takes the default TTL. Every node says why, also after a restart, and passes its startup probe.
func TestFirstWait_IsShortAndExplained(t *testing.T) {
	for _, c := range []struct{ list, ids string }{{"-", "a"}, {"abc", "abc"}, {"*", "a"}} {
		t.Run(c.list, func(t *testing.T) {
			fresh(t, func(l *life) {
				l.play(fmt.Sprintf("list %s %s;start %[2]s;wait 4", c.list, c.ids))
				l.explains(c.ids, "the cluster's first start")
				l.play(fmt.Sprintf("stop %s;start %[1]s", c.ids))
				began := time.Now()
				l.wait(4)
				l.explains(c.ids, "the cluster's first start")
				for id, n := range l.Nodes {
					if err := n.Started(); err != nil {
						l.T.Errorf("node %s: %v", id, err)
					}
				}
				if l.Ready(); time.Since(began) > lease.DefaultTTL+2*time.Second {
					l.T.Errorf("the first grant took %v", time.Since(began))
				}
			})
		})
	}
}

// Later restarts neither wait nor claim to.
func TestFirstWait_IsNotRepeated(t *testing.T) {
	live(t, "list - a;start a;write", func(l *life) {
		for range 10 {
			l.play("stop a;start a")
			n := l.Nodes["a"]
			waiting := n.Status().Waiting
			if l.wait(1); waiting != "" || nodetest.Parts(n).Members.StartWait() != nil || len(l.serving()) != 1 {
				l.T.Fatalf("the node waits for %q and %v", waiting, nodetest.Parts(n).Members.StartWait())
			}
		}
	})
}

// G1: the node with the data keeps serving when the empty one that it holds back restarts.
func TestEmptyCluster_RestartsBesideTheData(t *testing.T) {
	const held = "list - a;start a;write;list ab a;restart a;list - b;start b;wait 40;"
	playAll(t, []lifeCase{
		{"restart", held + "restart b;wait 60", "end: a node stays outside"},
		{"power cut", held + "cut b;start b;wait 60", "end: a node stays outside"},
	})
}

// Every founder names the forgotten standby that holds their cluster back. The cluster starts once that has stopped.
func TestEmptyCluster_NamesTheOldNode(t *testing.T) {
	live(t, "list abc abcs;start abcs;write;stop abc;wipe abc;start abc;wait 60", func(l *life) {
		l.explains("abc", `node "s" at s:7400 has the data`)
		if l.play("stop s;wait 17"); len(l.serving()) != 1 {
			l.T.Error("nothing serves")
		}
	})
}

// Another service has a dead member at a reused address. It holds the new cluster back only if they share their secret,
// and only until it has removed that member.
func TestEmptyCluster_AtAReusedAddress(t *testing.T) {
	const reused = "list abc abcs;start abcs;write;stop s;wipe s;list - s;"
	live(t, "secret x abcs;"+reused+"secret y s;start s;wait 17", func(l *life) {
		if err := l.Nodes["s"].Health(); err != nil {
			l.T.Error(err)
		}
	})
	live(t, reused+"start s;wait 60", func(l *life) {
		l.explains("s", "belongs to another service")
		if l.play("remove s;wait 60"); l.Nodes["s"].Health() != nil {
			l.T.Error(l.Nodes["s"].Health())
		}
	})
}

// G1: a node that has emptied its own directory forms no cluster, wherever it is in its list, until its files are moved away.
func TestEmptiedNode_FormsNoCluster(t *testing.T) {
	const removed = "list a abs;start abs;write;stop bs;remove bs;"
	for _, c := range []struct{ name, list, node, others string }{
		{"Alone", "-", "s", ""}, {"the only founder", "s", "s", ""}, {"the first founder", "bn", "b", "n"}, {"the last founder", "ns", "s", "n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ids := c.node + c.others
			live(t, removed+fmt.Sprintf("list %s %s;start %[2]s;wait 60;restart %s;wait 60", c.list, ids, c.node), func(l *life) {
				for id := range strings.SplitSeq(ids, "") {
					if s := l.Nodes[id].Status(); s.Cluster != "" || !strings.Contains(s.Waiting, "forms no new one") {
						l.T.Errorf("node %s is in cluster %q, and waits for %q", id, s.Cluster, s.Waiting)
					}
				}
				if l.play(fmt.Sprintf("stop %s;wipe %[1]s;start %[1]s;wait 40", c.node)); l.Nodes[c.node].Health() != nil {
					l.T.Error(l.Nodes[c.node].Health())
				}
			})
		})
	}
}

// G1: a restored node that has waited beside production does not replace it when all machines restart.
func TestRestoredNode_KeepsWaitingAfterARestart(t *testing.T) {
	const beside = "list abc abc;start abc;write;stop c;wipe c;restore c;start c;wait 20;"
	for _, restart := range []string{"cut abc;start abc", "stop abc;start c;wait 60;start ab"} {
		t.Run(restart, func(t *testing.T) {
			live(t, beside+restart+";wait 90", func(l *life) {
				if n := l.Nodes["a"]; n == nil || l.kind(n.Status().Cluster) != "original" || n.Health() != nil {
					l.T.Errorf("production no longer serves: %v", l.violations)
				}
			})
		})
	}
	// The operator meant the restore, and had forgotten to stop the others.
	playAll(t, []lifeCase{{"the others are emptied", beside + "stop abc;wipe ab;start cab;wait 60", ""}})
}

// A program tells the wait before the first grant from an outage by a value, in the status and in errors, at a node and
// through a client.
func TestFirstWait_IsAValue(t *testing.T) {
	check := func(l *life, kind string) {
		l.T.Helper()
		for id, n := range l.Nodes {
			cl := l.Client(client.Config{Addrs: []string{id + ":7400"}})
			remote, err := cl.Status(nodetest.Context(l.T), id+":7400")
			l.must(err)
			got := map[string]*lease.StartingError{"Node.Status": n.Status().Starting, "Client.Status": remote.Starting}
			for name, call := range map[string]func(context.Context) error{
				"Node.Ready":          n.Ready,
				"Node.Acquire":        func(ctx context.Context) error { return acquireAt(ctx, n) },
				"Client.Acquire":      func(ctx context.Context) error { return acquireAt(ctx, cl) },
				"Client.SaveSnapshot": func(ctx context.Context) error { return cl.SaveSnapshot(ctx, io.Discard) },
				"lease.Lock": func(ctx context.Context) error {
					_, err := lease.Lock(ctx, cl, lease.Job{Name: "job"})
					return err
				},
			} {
				ctx, cancel := nodetest.WithTimeout(300 * time.Millisecond)
				err := call(ctx)
				cancel()
				got[name], _ = errors.AsType[*lease.StartingError](err)
				// The outcome is unknown if the deadline passes while a follower forwards the call.
				mayRetry := errors.Is(err, lease.ErrUnavailable) || errors.Is(err, lease.ErrUnknownOutcome)
				if name == "Client.Acquire" && (!mayRetry || strings.Count(err.Error(), "acquire lease") != 1) {
					l.T.Errorf("node %s: got %v, want an error that allows a retry, and names the operation once", id, err)
				}
			}
			cl.Close()
			for name, s := range got {
				if (s == nil) != (kind == "") || (s != nil && (s.Kind != kind || s.Remaining <= 0)) {
					l.T.Errorf("%s at node %s: got %#v, want the kind %q", name, id, s, kind)
				}
			}
		}
	}
	fresh(t, func(l *life) {
		l.play("list abc abc;start abc;wait 4")
		check(l, lease.StartFirst)
		l.Ready()
		l.play("write;stop abc;start a;wait 10")
		check(l, "")
		l.play("stop a;wipe a;restore a;start a;wait 15")
		check(l, lease.StartReplacement)
	})
}

func acquireAt(ctx context.Context, s lease.Store) error {
	_, err := s.Acquire(ctx, "job", "owner", time.Minute)
	return err
}
