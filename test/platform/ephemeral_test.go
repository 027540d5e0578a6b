package platform

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
)

// databaseRegistry is a podRegistry that, like a database, learns of a lost volume only from its replica. A place is
// not reused, because the database identifies a volume by the server on it.
type databaseRegistry struct{ podRegistry }

func (databaseRegistry) Leaving(context.Context, cluster.Replica) (bool, error) { return false, nil }

func (r databaseRegistry) Resign(ctx context.Context, _ cluster.Replica) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err := callIfAllowed(r.pod, func() (any, error) {
		r.End()
		return nil, nil
	})
	return err
}

func withoutDisk(one *pod) {
	one.cfg.Secret, one.cfg.Cluster, one.cfg.Ephemeral = sharedSecret, cluster.Recorded(databaseRegistry{podRegistry{one}}), true
}

// closePods closes pods at the same time, and tells the registry nothing.
func (p *platform) closePods(pods ...*pod) {
	var closing sync.WaitGroup
	for _, one := range pods {
		p.dropFromRunning(one)
		closing.Go(func() { one.Close() })
	}
	closing.Wait()
}

func TestEphemeral_ScalesByAnyAmount(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		p.addPods(1, withoutDisk)
		p.put("checkpoint", []byte("1"))
		for _, pods := range []int{4, 1, 0, 3, 0, 1} {
			began := time.Now()
			p.closePods(p.pods[:max(len(p.pods)-pods, 0)]...)
			p.addPods(pods-len(p.pods), withoutDisk)
			if pods > 0 {
				p.assertData("checkpoint", "1")
				p.assertNoWarnings()
			}
			if took := time.Since(began); took > 15*time.Second {
				t.Errorf("scaling to %d pods took %v", pods, took)
			}
		}
	})
}

// G1: a directory that was declared lost never runs as the same server again, even if it does return. The declaration
// is retried while the registry is unavailable.
func TestEphemeral_DirectoryIsNotReused(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		one := p.startPod(withoutDisk)
		p.put("checkpoint", []byte("1"))
		server := one.Status().Members[0].Server
		one.denyRegistry()
		time.AfterFunc(10*time.Second, one.allowRegistry)
		p.closePods(one)
		one.Place = p.registry.Start(one.name)
		p.openNode(one)
		p.assertData("checkpoint", "1")
		if got := one.Status().Members[0].Server; got == server {
			t.Errorf("the node runs as server %s again", got)
		}
	})
}

func TestEphemeral_NeedsARegistryThatAcceptsTheDeclaration(t *testing.T) {
	err := raftlease.Config{Dir: "data", Listen: "127.0.0.1:0", Cluster: raftlease.Alone(), Ephemeral: true}.Validate()
	if !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), "Ephemeral") {
		t.Errorf("got %v, want an error about Ephemeral", err)
	}
}
