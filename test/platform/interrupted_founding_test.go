package platform

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// blindRegistry keeps the record, but cannot list the replicas.
type blindRegistry struct{ cluster.Registry }

func (blindRegistry) Find(context.Context, cluster.Replica) ([]string, error) {
	return nil, errors.New("the lookup is down")
}

// G3: a silent replica may still serve a cluster whose record was lost, so a new cluster waits for that one's grants to
// expire. It must do so too if its founder crashed after writing the record, and cannot list the replicas afterwards.
func TestFounding_WaitsForSilentReplicasAfterACrashWithoutALookup(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		p.dropPackets(p.createPod()) // the registry lists it
		founder := p.createPod()
		in := founder.cfg.Cluster

		var point crashPoint
		point.arm(1) // after the write of the record has taken effect
		founder.cfg.Cluster = cluster.Recorded(crashingLoads{crashingRegistry{in.Registry(), &point}})
		p.openNode(founder)
		p.await(func() error {
			if p.registry.Record().Cluster == "" {
				return errors.New("the founder has not written the record")
			}
			return nil
		})
		p.dropFromRunning(founder)
		founder.Close()

		founder.cfg.Cluster = cluster.Recorded(blindRegistry{in.Registry()})
		began, want := time.Now(), p.registry.Record().TTL
		p.openNode(founder)
		p.acquire("job", time.Second)
		if waited := time.Since(began); waited < want {
			t.Errorf("the first grant came after %v, want at least the recorded TTL of %v", waited, want)
		}
	})
}

// crashingLoads is a crashingRegistry that also reads nothing after the crash.
type crashingLoads struct{ crashingRegistry }

func (r crashingLoads) Load(ctx context.Context) (cluster.Record, error) {
	r.point.mu.Lock()
	crashed := r.point.stepsLeft < 0
	r.point.mu.Unlock()
	if crashed {
		return cluster.Record{}, errCrashed
	}
	return r.Registry.Load(ctx)
}
