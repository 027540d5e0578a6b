package node

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

var (
	discardLog = slog.New(slog.DiscardHandler)
	noMajority = memnet.Link{Cut: true}
)

func doNothing(context.Context, lease.Grant) error { return nil }

// holdUntilStopped holds a lease until stop is called. stop returns when lease.Run has.
func holdUntilStopped(store lease.Store, job lease.Job) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	started, done := make(chan struct{}), make(chan struct{})
	if job.Logger == nil {
		job.Logger = discardLog
	}
	go func() {
		defer close(done)
		_ = lease.Run(ctx, store, job, func(ctx context.Context, _ lease.Grant) error {
			close(started)
			<-ctx.Done()
			return nil
		})
	}()
	<-started
	return func() {
		cancel()
		<-done
	}
}

// holdMany is holdUntilStopped for n leases, whose names start with prefix.
func holdMany(store lease.Store, prefix string, n int) (stop func()) {
	stops := make([]func(), n)
	var calls sync.WaitGroup
	for i := range stops {
		calls.Go(func() { stops[i] = holdUntilStopped(store, lease.Job{Name: fmt.Sprint(prefix, i)}) })
	}
	calls.Wait()
	return func() {
		for _, stop := range stops {
			calls.Go(stop)
		}
		calls.Wait()
	}
}

// stopStaggered closes b and c, calls last without a majority, and closes a.
func stopStaggered(c *nodetest.Cluster, last func()) {
	c.Close(c.Nodes["b"])
	c.Close(c.Nodes["c"])
	time.Sleep(2 * time.Second)
	last()
	c.Close(c.Nodes["a"])
}

// startAndSettle starts all nodes, and returns a second after they are ready.
func startAndSettle(c *nodetest.Cluster) {
	for _, id := range nodetest.ABC {
		c.Start(id)
	}
	c.Ready()
	time.Sleep(time.Second)
}

// endOutage repairs the network, and returns long before a TTL has passed.
func endOutage(c *nodetest.Cluster) {
	c.SetLinks(memnet.Link{})
	time.Sleep(3 * time.Second)
}

func assertHeldCount(t *testing.T, c *nodetest.Cluster, prefix string, want int) {
	t.Helper()
	held, err := c.Nodes["b"].List(nodetest.Context(t), prefix)
	if err != nil || len(held) != want {
		t.Errorf("%d leases with the prefix %.20q are held, want %d; error: %v", len(held), prefix, want, err)
	}
}

// onNodeAndClient calls f with the leader of a new cluster, and again with a client. The leader appends what it gets without a
// majority, and commits that when the majority is back.
func onNodeAndClient(t *testing.T, f func(t *testing.T, c *nodetest.Cluster, store lease.FullStore)) {
	for _, kind := range []string{"node", "client"} {
		t.Run(kind, func(t *testing.T) {
			nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				var store lease.FullStore = c.Leader()
				if kind == "client" {
					store = c.Client(client.Config{Addrs: slices.Collect(maps.Values(c.Peers)), Logger: discardLog})
				}
				f(t, c, store)
			})
		})
	}
}

func onBothLogStores(t *testing.T, f func(t *testing.T, c *nodetest.Cluster)) {
	for _, logStore := range []raftlease.LogStore{{}, boltstore.New()} {
		t.Run(logStore.String(), func(t *testing.T) {
			nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
				c.LogStore = logStore
				f(t, c)
			})
		})
	}
}

func TestOwed_TheNextStartReleases(t *testing.T) {
	onBothLogStores(t, func(t *testing.T, c *nodetest.Cluster) {
		startAndSettle(c)
		stopStaggered(c, holdUntilStopped(c.Nodes["a"], lease.Job{Name: "x"}))
		c.Start("a") // a start without a majority must not forget the release
		time.Sleep(time.Minute)
		c.Close(c.Nodes["a"])
		time.Sleep(30 * 24 * time.Hour)
		startAndSettle(c)
		assertHeldCount(t, c, "x", 0)
		past, err := c.Nodes["b"].History(nodetest.Context(t), "x", 0)
		if err != nil || len(past) != 1 || past[0].Outcome != lease.OutcomeInterrupted {
			t.Errorf("history %+v, %v; want one interrupted grant", past, err)
		}
	})
}

// The directories of each file owe the release of the lease x.
func TestGolden_DirectoryWithOwedReleases(t *testing.T) {
	if *newGoldenName != "" {
		onBothLogStores(t, addGoldenWithOwedRelease)
	}
	paths, _ := filepath.Glob("testdata/owed/*.zip")
	if len(paths) == 0 {
		t.Fatal("no golden files")
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
				if strings.HasSuffix(path, "-boltdb.zip") {
					c.LogStore = boltstore.New()
				}
				sleepToPresent()
				z, err := zip.OpenReader(path)
				noError(t, err)
				noError(t, os.CopyFS(c.Dir, z), z.Close())
				c.Start("b")
				c.Start("c")
				c.Ready()
				assertHeldCount(t, c, "x", 1)
				c.Start("a")
				c.Ready()
				time.Sleep(time.Second)
				assertHeldCount(t, c, "x", 0)
			})
		})
	}
}

// addGoldenWithOwedRelease saves the directories of a cluster whose last node has stopped without a majority.
func addGoldenWithOwedRelease(t *testing.T, c *nodetest.Cluster) {
	sleepToPresent()
	startAndSettle(c)
	stopStaggered(c, holdUntilStopped(c.Nodes["a"], lease.Job{Name: "x", TTL: time.Hour}))
	var dirs bytes.Buffer
	z := zip.NewWriter(&dirs)
	path := filepath.Join("testdata", "owed", *newGoldenName+"-"+c.LogStore.String()+".zip")
	noError(t, z.AddFS(os.DirFS(c.Dir)), z.Close(), os.WriteFile(path, dirs.Bytes(), 0o644))
}

// The record is full, and larger than the journal.
func TestOwed_StoresThousands(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: holds thousands of leases")
	}
	onBothLogStores(t, func(t *testing.T, c *nodetest.Cluster) {
		const count = 3200
		prefix := strings.Repeat("n", 250)
		startAndSettle(c)
		stopStaggered(c, holdMany(c.Nodes["a"], prefix, count))
		startAndSettle(c)
		held, err := c.Nodes["b"].List(nodetest.Context(t), prefix)
		if err != nil || len(held) == 0 || len(held) > count/4 {
			t.Errorf("%d of %d leases are held, want only the few beyond the record's limit; error: %v", len(held), count, err)
		}
		time.Sleep(lease.DefaultTTL)
		assertHeldCount(t, c, prefix, 0)
	})
}

func TestOwed_AnOutageLeavesNoLostGrant(t *testing.T) {
	onNodeAndClient(t, func(t *testing.T, c *nodetest.Cluster, store lease.FullStore) {
		var log bytes.Buffer
		stop := holdUntilStopped(store, lease.Job{Name: "lost", Logger: slog.New(slog.NewTextHandler(&log, nil))})
		c.SetLinks(noMajority)
		time.Sleep(time.Minute)
		stop()
		endOutage(c)
		assertHeldCount(t, c, "lost", 0)
		if text := log.String(); !strings.Contains(text, "retrying in the background") || strings.Contains(text, "leaving it to expire") {
			t.Errorf("the log does not say that the release is still tried:\n%s", text)
		}
	})
}

// afterAcquire calls hook after each successful acquire, and returns its error.
type afterAcquire struct {
	lease.FullStore
	hook func() error
}

func (s afterAcquire) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	g, err := s.FullStore.Acquire(ctx, name, owner, ttl)
	if err == nil {
		err = s.hook()
	}
	return g, err
}

func (s afterAcquire) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	grants, err := s.FullStore.AcquireAll(ctx, names, owner, ttl)
	if err == nil {
		err = s.hook()
	}
	return grants, err
}

// The first acquire takes effect, and its response is lost. The majority ends at once, or after the acquire that finds the token.
func TestOwed_AnUnansweredAcquireLeavesNoGrant(t *testing.T) {
	job := lease.Job{NoWait: true, Logger: discardLog}
	named := func(name string, slots int) lease.Job {
		job := job
		job.Name, job.Slots = name, slots
		return job
	}
	for kind, run := range map[string]func(lease.Store) error{
		"Run":   func(s lease.Store) error { return lease.Run(context.Background(), s, named("gpu/a", 0), doNothing) },
		"Slots": func(s lease.Store) error { return lease.Run(context.Background(), s, named("gpu", 2), doNothing) },
		"RunAll": func(s lease.Store) error {
			return lease.RunAll(context.Background(), s, job, []string{"gpu/a", "gpu/b"}, func(context.Context, []lease.Grant) error { return nil })
		},
	} {
		for _, answered := range []int{1, 2} {
			t.Run(fmt.Sprint(kind, " after acquire ", answered), func(t *testing.T) {
				onNodeAndClient(t, func(t *testing.T, c *nodetest.Cluster, store lease.FullStore) {
					inUse := named("gpu", 2)
					inUse.TTL = time.Minute
					defer holdUntilStopped(store, inUse)()
					acquires := 0
					err := run(afterAcquire{store, func() error {
						acquires++
						if acquires == answered {
							c.SetLinks(noMajority)
						}
						if acquires == 1 {
							return lease.ErrUnknownOutcome
						}
						return nil
					}})
					if err == nil || acquires != answered {
						t.Fatalf("got %v after %d acquires", err, acquires)
					}
					time.Sleep(15 * time.Second)
					endOutage(c)
					assertHeldCount(t, c, "gpu/", 1) // the permit that is in use
				})
			})
		}
	}
}

// A release that waits for a majority costs no goroutine and no retries of its own.
func TestOwed_ReleasesAreCheapInAnOutage(t *testing.T) {
	onNodeAndClient(t, func(t *testing.T, c *nodetest.Cluster, store lease.FullStore) {
		const count = 300
		before := runtime.NumGoroutine()
		stop := holdMany(store, "tenant/", count)
		c.SetLinks(noMajority)
		stop()
		time.Sleep(20 * time.Second)
		if more := runtime.NumGoroutine() - before; more > count/2 {
			t.Errorf("the outage has left %d goroutines", more)
		}
		endOutage(c)
		assertHeldCount(t, c, "tenant/", 0)
	})
}

// After an outage, the network drops large packets. The node cannot read what an unanswered acquire has left, and must stop trying.
func TestOwed_AStuckSearchSparesOtherCalls(t *testing.T) {
	for _, job := range []lease.Job{{Name: "gpu", Slots: 200}, {Name: "with data"}} {
		t.Run(job.Name, func(t *testing.T) {
			nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				n := c.Follower()
				for i := range 100 {
					_, err := n.Acquire(t.Context(), fmt.Sprint("gpu/slot/", i+1), "some other owner", time.Hour)
					noError(t, err)
				}
				g := nodetest.Acquire(t, n, "with data", "other")
				noError(t, n.Put(t.Context(), g, make([]byte, 4096)), n.Release(t.Context(), g))
				setLinksOfNode := func(l memnet.Link) {
					l.Delay = func() time.Duration { return 100 * time.Microsecond }
					for _, id := range nodetest.ABC {
						if id != n.ID() {
							c.Network.SetLink(id, n.ID(), l)
							c.Network.SetLink(n.ID(), id, l)
						}
					}
				}
				defer c.SetLinks(memnet.Link{})
				job.NoWait, job.Logger = true, discardLog
				_ = lease.Run(t.Context(), afterAcquire{n, func() error {
					setLinksOfNode(noMajority)
					return lease.ErrUnknownOutcome
				}}, job, doNothing)
				time.Sleep(10 * time.Second)
				setLinksOfNode(memnet.Link{MaxMessage: 1400})
				time.Sleep(30 * time.Second)
				for range 60 {
					ctx, cancel := nodetest.WithTimeout(time.Second)
					_, err := n.Get(ctx, "gpu/slot/1")
					cancel()
					noError(t, err)
					time.Sleep(time.Second)
				}
			})
		})
	}
}
