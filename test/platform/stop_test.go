package platform

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
)

var randomStops = flag.Int("stop.runs", 20, "how many services TestStop_Random stops")

// stopDeadline is the documented time that Close may take with the default DrainTimeout.
const stopDeadline = 40 * time.Second

// slowRegistry is a databaseRegistry whose writes of the record take as long as delay says.
type slowRegistry struct {
	databaseRegistry
	delay *atomic.Int64
}

func (r slowRegistry) Swap(ctx context.Context, from, to cluster.Record) error {
	time.Sleep(time.Duration(r.delay.Load()))
	return r.databaseRegistry.Swap(ctx, from, to)
}

// stop describes how the replicas of a service without disks are stopped.
type stop struct {
	signals []time.Duration // when each running replica gets its signal: the leader, the other voters, the standbys
	drain   time.Duration   // how long the job of the last replica takes to return
	write   time.Duration   // how long a write of the record takes
	crashed time.Duration   // how long ago a further replica has crashed; 0 for none
	voter   bool            // that replica was a voter, if the cluster could lose one
	within  time.Duration   // the stop timeout, after which a replica would be killed
}

// run starts the service, stops it, and checks that the next cluster has its data without the help of an operator.
func (s stop) run(t *testing.T, p *platform) {
	var delay atomic.Int64
	slow := func(one *pod) {
		withoutDisk(one)
		one.cfg.Cluster = cluster.Recorded(slowRegistry{databaseRegistry{podRegistry{one}}, &delay})
	}
	size := len(s.signals)
	if s.crashed > 0 {
		size++
	}
	p.addPods(size, slow)
	p.put("checkpoint", []byte("1"))
	pods := p.awaitVoters(min(3, size-1+size%2))
	for _, one := range p.pods {
		if !slices.Contains(pods, one) {
			pods = append(pods, one)
		}
	}
	if s.crashed > 0 {
		i := size - 1
		if s.voter && size >= 3 {
			i = 0
		}
		p.powerOff(pods[i])
		pods = slices.Delete(pods, i, i+1)
		time.Sleep(s.crashed)
	}
	var stopping sync.WaitGroup
	working := make(chan struct{})
	stopping.Go(func() {
		_ = lease.Run(t.Context(), pods[len(pods)-1], lease.Job{Name: "job"}, func(ctx context.Context, _ lease.Grant) error {
			close(working)
			<-ctx.Done()
			time.Sleep(s.drain)
			return nil
		})
	})
	<-working
	delay.Store(int64(s.write))
	for i, one := range pods {
		p.dropFromRunning(one)
		stopping.Go(func() {
			time.Sleep(s.signals[i])
			began := time.Now()
			if err := one.Close(); err != nil || time.Since(began) > s.within {
				t.Errorf("%+v: close %s: %v after %v", s, one.name, err, time.Since(began))
			}
			p.dropPackets(one)
		})
	}
	stopping.Wait()
	if p.registry.Record().SavedData == "" {
		t.Fatalf("%+v: the stop has saved nothing", s)
	}
	p.addPods(1, withoutDisk)
	p.assertData("checkpoint", "1")
}

// A standby gets its signal before, during or after the write of the record that announces its promotion.
func TestStop_StandbyStopsDuringItsPromotion(t *testing.T) {
	for gap := time.Duration(0); gap < 700*time.Millisecond; gap += 150 * time.Millisecond {
		s := stop{signals: []time.Duration{0, gap}, write: 500 * time.Millisecond, within: 10 * time.Second}
		t.Run(gap.String(), func(t *testing.T) { onPlatform(t, s.run) })
	}
}

// The last voter does not wait for a replica that has crashed, however recently.
func TestStop_AfterACrash(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, crashed := range []time.Duration{time.Millisecond, 20 * time.Second} {
		for _, voter := range []bool{false, true} {
			s := stop{signals: make([]time.Duration, 3), crashed: crashed, voter: voter, within: 10 * time.Second}
			t.Run(fmt.Sprint(crashed, " ago, voter ", voter), func(t *testing.T) { onPlatform(t, s.run) })
		}
	}
}

// One to five replicas stop with random skew, jobs and write times, some of them after a crash.
func TestStop_Random(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for seed := range uint64(*randomStops) {
		r := rand.New(rand.NewPCG(seed, 0))
		upTo := func(limits ...time.Duration) time.Duration {
			return time.Duration(r.Int64N(int64(limits[r.IntN(len(limits))]) + 1))
		}
		s := stop{
			drain: upTo(0, 0, time.Second, 9*time.Second), write: upTo(0, 50*time.Millisecond, time.Second),
			crashed: upTo(0, 0, 3*time.Second, time.Minute), voter: r.IntN(2) == 0, within: 25 * time.Second,
		}
		skew := []time.Duration{10 * time.Millisecond, time.Second, 4 * s.write, 8 * time.Second}[r.IntN(4)]
		for range 1 + seed%5 {
			s.signals = append(s.signals, upTo(skew))
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) { onPlatform(t, s.run) })
	}
}

// The database stops before the replicas, whose containers later return with their directories. They stop once more
// before the database is back.
func TestStop_WithoutTheRegistryKeepsTheDirectories(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				p.addPods(size, withoutDisk)
				p.put("checkpoint", []byte("1"))
				pods := p.awaitVoters(size)
				for _, one := range pods {
					one.denyRegistry()
				}
				for range 2 {
					began := time.Now()
					p.closePods(pods...)
					if took := time.Since(began); took > stopDeadline {
						t.Errorf("the stop took %v", took)
					}
					for _, one := range pods {
						p.openNode(one)
					}
				}
				for _, one := range pods {
					one.allowRegistry()
				}
				p.assertData("checkpoint", "1")
				p.assertNoWarnings()
				if !strings.Contains(p.logText(), "keeping this data directory") {
					t.Error("no replica has logged that it keeps its directory")
				}
			})
		})
	}
}

// Voters that cannot reach each other can neither hand over nor save, and their directories never return. The next
// replica needs no operator, and reports the loss.
func TestStop_DuringAPartitionNeedsNoOperator(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		p.addPods(3, withoutDisk)
		for _, one := range p.awaitVoters(3) {
			p.dropPackets(one)
		}
		p.closePods(p.pods...)
		p.assertSuccessorReportsLoss()
	})
}

func (p *platform) assertSuccessorReportsLoss() {
	p.t.Helper()
	p.addPods(1, withoutDisk)
	p.acquire("job", time.Second)
	if p.registry.Record().DataLost == 0 {
		p.t.Error("the next cluster reports no loss")
	}
}

// lockedRegistry is a databaseRegistry in which writes of the record block while locked is set.
type lockedRegistry struct {
	databaseRegistry
	locked *atomic.Bool
}

func (r lockedRegistry) Swap(ctx context.Context, from, to cluster.Record) error {
	if r.locked.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return r.databaseRegistry.Swap(ctx, from, to)
}

// The attempts to write a locked record leave the voters the time to declare their directories lost.
func TestStop_WithALockedRecordNeedsNoOperator(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				var locked atomic.Bool
				p.addPods(size, withoutDisk, func(one *pod) {
					one.cfg.Cluster = cluster.Recorded(lockedRegistry{databaseRegistry{podRegistry{one}}, &locked})
				})
				p.put("checkpoint", []byte("1"))
				p.awaitVoters(size)
				locked.Store(true)
				p.closePods(p.pods...)
				p.assertSuccessorReportsLoss()
			})
		})
	}
}

// The database returns in the last seconds of a stop, in which the only voter just tries to resign.
func TestStop_SavesIfTheRegistryReturnsLate(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		one := p.startPod(withoutDisk)
		p.put("checkpoint", []byte("1"))
		one.denyRegistry()
		time.AfterFunc(26*time.Second+time.Second/4, one.allowRegistry)
		p.closePods(one)
		p.addPods(1, withoutDisk)
		p.assertData("checkpoint", "1")
	})
}

// fixedVotersRegistry is a databaseRegistry that rejects every change of the voters.
type fixedVotersRegistry struct{ databaseRegistry }

func (r fixedVotersRegistry) Swap(ctx context.Context, from, to cluster.Record) error {
	if len(to.Voters) > 1 {
		return errDenied
	}
	return r.databaseRegistry.Swap(ctx, from, to)
}

// Members that keep joining extend the wait of a voter that cannot hand over its vote, but not beyond the deadline. The
// voter then still has the time to save the data.
func TestStop_EndsAtItsDeadline(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		fixed := func(one *pod) {
			withoutDisk(one)
			one.cfg.Cluster = cluster.Recorded(fixedVotersRegistry{databaseRegistry{podRegistry{one}}})
		}
		p.addPods(2, fixed)
		p.put("checkpoint", []byte("1"))
		voter, began := p.awaitVoters(1)[0], time.Now()
		go voter.Close() // the cleanup waits for it
		for range 3 {
			time.Sleep(10 * time.Second)
			p.startPod(fixed)
		}
		<-voter.Done()
		if took := time.Since(began); took > stopDeadline || p.registry.Record().SavedData == "" {
			t.Errorf("the stop took %v, and has saved %d bytes", took, len(p.registry.Record().SavedData))
		}
	})
}
