package platform

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// declaringTable is a cluster.Declarer, like sqlstore.Cluster. It lists the other replicas only while it has a record,
// like a table that was just created or emptied.
type declaringTable struct{ tableRegistry }

func (declaringTable) DeclareGone(context.Context, string) error { return nil }

func (r declaringTable) Find(ctx context.Context, self cluster.Replica) ([]string, error) {
	if record, err := r.Load(ctx); err != nil || record.Cluster == "" {
		return []string{r.pod.name + ":7400"}, err
	}
	return r.tableRegistry.Find(ctx, self)
}

func withDeclaringTable(table *clusterTable, ephemeral bool) func(*pod) {
	return func(one *pod) {
		one.cfg.Secret, one.cfg.Ephemeral = sharedSecret, ephemeral
		one.cfg.Cluster = cluster.Recorded(declaringTable{tableRegistry{databaseRegistry{podRegistry{one}}, table}})
	}
}

// startImpatiently restarts a service that closes its node if it is not ready in time. It returns the time until it is ready.
func startImpatiently(p *platform, patience time.Duration, option func(*pod)) time.Duration {
	one, began := p.createPod(option), time.Now()
	var err error
	for range 20 {
		p.openNode(one)
		ctx, cancel := context.WithTimeout(p.t.Context(), patience)
		err = one.Ready(ctx)
		if cancel(); err == nil {
			return time.Since(began)
		}
		if p.closePods(one); one.cfg.Ephemeral {
			os.RemoveAll(one.cfg.Dir)
			one.End()
			one = p.createPod(option)
		}
	}
	p.t.Fatalf("not ready after 20 starts in %v: %v", time.Since(began), err)
	return 0
}

// A service that exits if it is not ready in time serves after some restarts, which do not shorten the wait.
func TestFirstWait_AnImpatientServiceStarts(t *testing.T) {
	for _, patience := range []time.Duration{10 * time.Second, 14 * time.Second} {
		for name, option := range map[string]func(*pod){
			"alone":                 withClusterOfOne,
			"record":                func(*pod) {},
			"record without a disk": withoutDisk,
			"table":                 withDeclaringTable(new(clusterTable), false),
			"table without a disk":  withDeclaringTable(new(clusterTable), true),
		} {
			t.Run(fmt.Sprint(name, ",", patience), func(t *testing.T) {
				onPlatform(t, func(t *testing.T, p *platform) {
					if took := startImpatiently(p, patience, option); took < lease.DefaultTTL {
						t.Errorf("the restarts have shortened the wait to %v", took)
					}
				})
			})
		}
	}
}

// Founders that stop during their wait must not shorten it for the holders of a cluster that has crashed.
func TestFirstWait_StopsDoNotShortenAWait(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		p.addPods(1, withoutDisk)
		p.acquire("job", 2*time.Minute)
		granted := time.Now()
		p.destroy(p.pods...)
		for range 5 {
			one := p.startPod(withoutDisk)
			time.Sleep(10 * time.Second)
			p.closePods(one)
			one.End()
		}
		p.startPod(withoutDisk)
		if p.acquire("job", time.Minute); time.Since(granted) < 2*time.Minute {
			t.Errorf("a second holder after %v", time.Since(granted))
		}
	})
}

// The table is emptied and a new node starts. The old cluster grants once more, and ends before it has repaired the record.
func TestFirstWait_CountsFromTheLastGrantOfTheOldCluster(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		option := withDeclaringTable(new(clusterTable), false)
		old := p.startPod(option)
		p.acquire("first", time.Minute)
		old.denyRegistry() // its connections are being restored too
		p.registry.SetRecord(cluster.Record{})
		p.startPod(option)
		time.Sleep(4 * time.Second)
		if _, err := old.Acquire(t.Context(), "job", "a client", lease.DefaultTTL); err != nil {
			t.Fatal(err)
		}
		granted := time.Now()
		p.destroy(old)
		if p.acquire("job", time.Minute); time.Since(granted) < lease.DefaultTTL {
			t.Errorf("two holders for %v", lease.DefaultTTL-time.Since(granted))
		}
	})
}

// G1: a node that starts just after the cluster table was emptied joins the running cluster.
func TestEmptiedTable_NewNodeJoins(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		option := withDeclaringTable(new(clusterTable), false)
		p.startPod(option)
		held := p.acquire("job", time.Hour)
		p.registry.SetRecord(cluster.Record{})
		p.await(p.startPod(option).Health)
		p.assertRenewable(held)
	})
}

var firstStartKinds = map[string]time.Duration{
	"alone": lease.DefaultTTL, "founders": lease.DefaultTTL, "record": lease.DefaultTTL, "table": lease.DefaultTTL + 8*time.Second,
}

var timeLeft = regexp.MustCompile(`nothing is granted for another (\w+), because this is the cluster's first start`)

// Every call that gives up during a first start, on any node or through a client, names the wait and the time left.
func TestFirstWait_ErrorsGiveTheTimeLeft(t *testing.T) {
	for kind, length := range firstStartKinds {
		t.Run(kind, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				s, end := startSite(p, kind), time.Now().Add(length)
				if kind == "record" { // the last pod forms the cluster, which the others find at their next lookup
					time.Sleep(2 * time.Second)
				}
				check := func(err error) {
					text := fmt.Sprint(err)
					match := timeLeft.FindStringSubmatch(text)
					if match == nil || strings.Contains(text, "majority") || strings.Contains(text, "no leader") {
						t.Errorf("%v before the end: %v", time.Until(end), err)
					} else if left, _ := time.ParseDuration(match[1]); (left - time.Until(end)).Abs() > 2*time.Second {
						t.Errorf("%v before the end: %v", time.Until(end), err)
					}
				}
				var callers sync.WaitGroup
				repeat := func(call func(context.Context) error) {
					callers.Go(func() {
						for time.Sleep(time.Second); time.Until(end) > time.Second; {
							ctx, cancel := context.WithTimeout(t.Context(), 900*time.Millisecond)
							check(call(ctx))
							<-ctx.Done()
							cancel()
						}
					})
				}
				stores := []jobs.Store{s.client("10.0.1.1")}
				for _, one := range s.all {
					stores = append(stores, one.Node)
					repeat(one.Ready)
					repeat(func(context.Context) error { return one.Health() })
				}
				for _, store := range stores {
					repeat(func(ctx context.Context) error {
						_, err := store.Acquire(ctx, "job", "owner", time.Second)
						return err
					})
				}
				callers.Wait()
			})
		})
	}
}

// A first start causes no warning in the log of a node, a client or their jobs.
func TestFirstWait_CausesNoWarning(t *testing.T) {
	for kind, length := range firstStartKinds {
		t.Run(kind, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p *platform) {
				s := startSite(p, kind, withSecret(sharedSecret))
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				stores := []jobs.Store{s.client("10.0.1.1")}
				for _, one := range s.all {
					stores = append(stores, one.Node)
				}
				for i, store := range stores {
					runEveryKindOfJob(ctx, &running, store, fmt.Sprint("replica-", i), slog.New(slog.NewTextHandler(p, nil)))
				}
				time.Sleep(length + time.Minute)
				for line := range strings.Lines(p.logText()) {
					if !strings.Contains(line, "level=INFO") {
						t.Error(line)
					}
				}
				cancel()
				running.Wait()
			})
		})
	}
}

func runEveryKindOfJob(ctx context.Context, running *sync.WaitGroup, store jobs.Store, replica string, logger *slog.Logger) {
	idle := func(ctx context.Context, _ *jobs.Run) error {
		<-ctx.Done()
		return nil
	}
	r := jobs.New(store, jobs.Config{Replica: replica, Logger: logger})
	r.Loop("loop", idle)
	r.Shards("shards", 2, idle)
	r.Cron("cron", "@every 5s", func(context.Context, *jobs.Run) error { return nil })
	running.Go(func() { _ = r.Run(ctx) })
	running.Go(func() {
		_ = lease.RunLoop(ctx, store, lease.Job{Name: "plain", Logger: logger}, func(ctx context.Context, _ lease.Grant) error { return idle(ctx, nil) })
	})
}
