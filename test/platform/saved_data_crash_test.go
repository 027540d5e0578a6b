package platform

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

var errCrashed = errors.New("the process has crashed")

// crashPoint ends the effects of a process at one step. Each write to the disk or to the record has two steps, one
// before it takes effect and one after.
type crashPoint struct {
	mu        sync.Mutex
	armed     bool
	stepsLeft int
}

func (c *crashPoint) arm(steps int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.armed, c.stepsLeft = true, steps
}

func (c *crashPoint) disarm() (crashed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.armed = false
	return c.stepsLeft < 0
}

func (c *crashPoint) step() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.armed {
		c.stepsLeft--
	}
	if c.stepsLeft < 0 {
		return errCrashed
	}
	return nil
}

func (c *crashPoint) write(effect func() error) error {
	if err := c.step(); err != nil {
		return err
	}
	return errors.Join(effect(), c.step())
}

// attach makes the disk and the registry of a pod subject to c, and returns a function that undoes that.
func (c *crashPoint) attach(one *pod) (detach func()) {
	disk, in := one.host.Disk, one.cfg.Cluster
	one.host.Disk, one.cfg.Cluster = crashingDisk{disk, c}, cluster.Recorded(crashingRegistry{in.Registry(), c})
	return func() { one.host.Disk, one.cfg.Cluster = disk, in }
}

type crashingRegistry struct {
	cluster.Registry
	point *crashPoint
}

func (r crashingRegistry) Swap(ctx context.Context, from, to cluster.Record) error {
	return r.point.write(func() error { return r.Registry.Swap(ctx, from, to) })
}

type crashingDisk struct {
	raftstore.Disk
	point *crashPoint
}

func (d crashingDisk) Open(fresh raftstore.Records) (raftstore.Volume, raftstore.Records, error) {
	volume, records, err := d.Disk.Open(fresh)
	return crashingVolume{volume, d.point}, records, err
}

type crashingVolume struct {
	raftstore.Volume
	point *crashPoint
}

func (v crashingVolume) Write(r raftstore.Records) error {
	return v.point.write(func() error { return v.Volume.Write(r) })
}

// atEachStep calls run with a crash after 0, 1, 2 and more steps, until run reports that its process got through. It
// does so once for a disk that returns after the crash, and once for a disk that is lost.
func atEachStep(t *testing.T, minSteps int, run func(p *platform, steps int, diskReturns bool) (crashed bool)) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	for _, diskReturns := range []bool{true, false} {
		steps := 0
		for crashed := true; crashed && !t.Failed(); steps++ {
			t.Run(fmt.Sprintf("disk returns: %t, after %d steps", diskReturns, steps), func(t *testing.T) {
				inYear(t, 2027, func(t *testing.T) {
					crashed = run(newPlatform(t, nodetest.TempDir(t), clustertest.NewMemory(1)), steps, diskReturns)
				})
			})
			crashed = crashed && steps < 100
		}
		if steps < minSteps || steps > 100 {
			t.Errorf("the operation has %d steps, want %d to 100", steps, minSteps)
		}
	}
}

// continueAfterCrash starts the pod one again, or a new pod in its place, and checks the data. A disk that returns has
// all data. Without it, the data survives if the record has the copy, and its loss is reported otherwise. In either
// case the copy must be gone once the cluster serves.
func (p *platform) continueAfterCrash(one *pod, diskReturns bool) {
	p.t.Helper()
	p.dropFromRunning(one)
	began, want := time.Now(), "1"
	if diskReturns {
		one.SetLeaving(false)
		p.openNode(one)
	} else {
		if p.registry.Record().SavedData == "" {
			want = ""
		}
		one.End()
		p.addPods(1, inDeployment)
	}
	p.assertData("checkpoint", want)
	if want == "" {
		p.assertLossReported(began)
		return
	}
	p.assertNoWarnings()
}

func TestSavedData_CrashWhileSaving(t *testing.T) {
	atEachStep(t, 5, func(p *platform, steps int, diskReturns bool) bool {
		var point crashPoint
		one := p.createPod(inDeployment)
		detach := point.attach(one)
		p.openNode(one)
		p.put("checkpoint", []byte("1"))
		one.SetLeaving(true)
		point.arm(steps)
		one.Close()
		crashed := point.disarm()
		if !crashed && p.registry.Record().SavedData == "" {
			p.t.Error("the data was not saved")
		}
		detach()
		p.continueAfterCrash(one, diskReturns)
		return crashed
	})
}

// crashWhileStarting opens the node of one, and stops it when it has served or has crashed after this many steps.
func (p *platform) crashWhileStarting(one *pod, steps int) (crashed bool) {
	var point crashPoint
	defer point.attach(one)()
	point.arm(steps)
	n, err := hosted.Open(one.cfg, one.host)
	if err != nil {
		return point.disarm()
	}
	defer n.Close()
	ctx, cancel := context.WithTimeout(p.t.Context(), 10*time.Second)
	defer cancel()
	err = n.Ready(ctx)
	crashed = point.disarm()
	if err != nil && !crashed {
		p.t.Error(err)
	}
	return crashed
}

func TestSavedData_CrashWhileRestoring(t *testing.T) {
	atEachStep(t, 10, func(p *platform, steps int, diskReturns bool) bool {
		p.saveAndStop(inDeployment)
		one := p.createPod(inDeployment)
		crashed := p.crashWhileStarting(one, steps)
		if record := p.registry.Record(); record.SavedData == "" && record.Term == 0 {
			p.t.Error("the copy is gone before the new cluster has a leader")
		}
		p.continueAfterCrash(one, diskReturns)
		return crashed
	})
}

func TestSavedData_CrashWhileARetiredDiskReturns(t *testing.T) {
	atEachStep(t, 6, func(p *platform, steps int, diskReturns bool) bool {
		one := p.startPod(inDeployment)
		p.put("checkpoint", []byte("1"))
		one.SetLeaving(true)
		one.Close()
		one.SetLeaving(false)
		crashed := p.crashWhileStarting(one, steps)
		p.continueAfterCrash(one, diskReturns)
		return crashed
	})
}
