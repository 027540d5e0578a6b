package compat

//lint:file-ignore SA1019 These tests use the deprecated API on purpose.

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/kit/loopback"
)

var _ lease.OwnerNamer = (*raftlease.Node)(nil)

func TestPeers_AreFounders(t *testing.T) {
	withVirtualCluster(t, func(t *testing.T, c *cluster) {
		a, err := c.open("a", raftlease.Config{Peers: map[string]string{"b": "b:7400", "c": "c:7400"}}) // Peers need not list the node itself
		b, err2 := c.open("b", raftlease.Config{Peers: peers})
		must(t, err, err2)
		c.start(raftlease.Config{Cluster: raftlease.Founders("a:7400", "b:7400", "c:7400")}, "c")
		must(t, a.Ready(testContext(t)), b.Ready(testContext(t)), a.Promote(testContext(t), "b"), b.Promote(testContext(t), "a"))
		if first, second := a.JobOwner(), a.JobOwner(); first == second || !strings.HasPrefix(first, a.Owner()+"/") {
			t.Errorf("job owners %q and %q of %q", first, second, a.Owner())
		}
	})
}

func TestJoin_NeverFormsAClusterAndVotesOnlyAsAFounder(t *testing.T) {
	withVirtualCluster(t, func(t *testing.T, c *cluster) {
		join := raftlease.Config{Join: "a:7400"}
		d, err := c.open("d", join)
		must(t, err)
		time.Sleep(time.Minute)
		if s := d.Status(); s.Cluster != "" || !strings.Contains(s.Waiting, "a:7400") {
			t.Fatalf("before its cluster is up: %+v", s)
		}
		nodes := c.start(raftlease.Config{Peers: peers}, "a", "b", "c")
		b := nodes[1]
		must(t, b.AddMember(testContext(t), "d", "d:7400"), d.Ready(testContext(t)))
		if _, err := d.Acquire(testContext(t), "job", d.Owner(), time.Hour); err != nil {
			t.Error(err)
		}
		if err := b.Promote(testContext(t), "d"); !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), "founders") {
			t.Errorf("promote a standby: got %v, want ErrInvalid with advice", err)
		}

		must(t, nodes[0].Close(), d.Close())
		c.start(join, "d") // a member no longer needs the join address

		// A founder that lost its disk gets its vote back. When it then becomes the leader, it demotes no voter.
		must(t, nodes[2].Close())
		c.start(raftlease.Config{Peers: peers}, "a")
		c.dir = t.TempDir()
		c.start(join, "c")
		_, err = b.Transfer(testContext(t), "c")
		must(t, err)
		time.Sleep(time.Minute)
		for _, m := range b.Status().Members {
			if m.Voter != (m.ID != "d") {
				t.Errorf("member %+v", m)
			}
		}
	})
}

func TestAdvertise_IsTheAnnouncedAddress(t *testing.T) {
	public := loopback.Addr(t)
	n, err := raftlease.Open(raftlease.Config{Dir: t.TempDir(), Listen: "127.0.0.1:0", Advertise: public, Cluster: raftlease.Alone()})
	must(t, err)
	defer n.Close()
	must(t, n.Ready(testContext(t)))
	if n.Addr() != public || n.Status().Members[0].Address != public {
		t.Errorf("status %+v, want the address %s", n.Status(), public)
	}
}

func TestConfig_DeprecatedFieldsAreValidated(t *testing.T) {
	for want, cfg := range map[string]raftlease.Config{
		"Cluster is":   {Advertise: "a:7400"}, // no cluster setting at all
		"Peers is":     {Peers: peers, Cluster: raftlease.Alone()},
		"Join is":      {Peers: peers, Join: "b:7400"},
		"Peers[b] is":  {Peers: map[string]string{"a": "a:7400", "b": "a:7400"}},
		"Advertise is": {Peers: peers, Advertise: "other:7400"},
		"Listen is":    {Peers: map[string]string{"b": "b:7400"}}, // a wildcard listen address cannot serve as the node's address
	} {
		cfg.ID, cfg.Dir, cfg.Listen, cfg.Insecure = "a", "data", ":7400", true
		if err := cfg.Validate(); !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
