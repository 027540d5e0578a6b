package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/test/cluster/oracle"
	"github.com/raftlease/raftlease/transport/memnet"
)

var (
	drillRuns = flag.Int("drill.runs", 2, "clusters that are restored from a backup, and as many that are recovered from one disk")
	drillSeed = flag.Uint64("drill.seed", 0, "seed of the first one; 0 takes a random one")
)

const (
	drillTTL  = 40 * time.Second // the longest in use
	drillStep = 200 * time.Millisecond
)

// G1–G3, G5: a cluster is lost under load, and another one begins with a backup or with the
// disk that is left. No two holders believe in one name, no token is handed out twice,
// nobody loses a lease before its time, and the data is there that has to be.
func TestDrill(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	first := *drillSeed
	if first == 0 {
		first = rand.Uint64N(1 << 32)
	}
	for name, lose := range map[string]func(*drill){"restore": (*drill).restore, "recover": (*drill).recover} {
		t.Run(name, func(t *testing.T) {
			grants, kept := 0, 0
			for seed := first; seed < first+uint64(*drillRuns); seed++ {
				var d *drill
				synctest.Test(t, func(t *testing.T) {
					d = newDrill(t, seed)
					lose(d)
					d.end()
				})
				grants, kept = grants+len(d.load.holds), kept+d.kept
				if n := seed - first + 1; n%25 == 0 {
					t.Logf("%d drills: %d holds", n, grants)
				}
				if t.Failed() {
					t.Fatalf("again: -run TestDrill/%s -drill.runs=1 -drill.seed=%d", name, seed)
				}
			}
			t.Logf("%d drills from seed %d on: %d holds, %d values kept, nothing wrong", *drillRuns, first, grants, kept)
		})
	}
}

// drill is one cluster that is lost, and the one that follows.
type drill struct {
	t       *testing.T
	rng     *rand.Rand
	dir     string
	network *memnet.Network
	memory  *clustertest.Memory // the record; nil with a list of founders
	places  map[string]*clustertest.Place
	nodes   map[string]*raftlease.Node
	cl      *client.Client
	load    *load
	kept    int // values that had to be there
	granted int // by the cluster that was lost
}

var drillNodes = []string{"a", "b", "c"}

func newDrill(t *testing.T, seed uint64) *drill {
	time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) // at whose time tokens begin
	d := &drill{
		t: t, rng: rand.New(rand.NewPCG(seed, 3)), dir: t.TempDir(), network: memnet.New(),
		places: map[string]*clustertest.Place{}, nodes: map[string]*raftlease.Node{},
	}
	if d.rng.IntN(2) == 0 {
		d.memory = clustertest.NewMemory(seed)
	}
	for _, id := range drillNodes {
		d.start(id)
	}
	d.ready()
	var err error
	d.cl, err = client.Open(client.Config{Addrs: []string{"a:7400", "b:7400", "c:7400"}, Dial: d.network.Host("clients").Dial, Insecure: true})
	if err != nil {
		t.Fatal(err)
	}
	d.load = startLoad(d.cl, seed, drillTTL)
	d.pause(5*time.Second, 40*time.Second)
	return d
}

// pause lets the holders work for a while.
func (d *drill) pause(least, most time.Duration) {
	time.Sleep(least + time.Duration(d.rng.Int64N(int64(most-least))))
}

func (d *drill) path(id string) string { return filepath.Join(d.dir, id) }

func (d *drill) start(id string) {
	d.t.Helper()
	on := host.Machine(d.path(id))
	on.Network, on.SnapshotEvery = d.network.Host(id), 200
	in := raftlease.Founders("a:7400", "b:7400", "c:7400")
	if d.memory != nil {
		if d.places[id] == nil {
			d.places[id] = d.memory.Start(id)
		}
		in = cluster.Recorded(d.places[id])
	}
	n, err := raftlease.OpenOn(raftlease.Config{ID: id, Dir: id, Listen: id + ":7400", Cluster: in, Logger: hclog.NewNullLogger()}, on)
	if err != nil {
		d.t.Fatal(err)
	}
	d.nodes[id] = n
}

// crash ends all nodes at once, without a word.
func (d *drill) crash() {
	for _, id := range drillNodes {
		d.network.Crash(id)
	}
	for _, n := range d.nodes {
		n.Close()
	}
	clear(d.nodes)
	d.granted = d.load.count()
}

// wipe loses the disk of a node.
func (d *drill) wipe(id string) {
	d.t.Helper()
	if err := os.RemoveAll(d.path(id)); err != nil {
		d.t.Fatal(err)
	}
	if p := d.places[id]; p != nil {
		p.End()
		delete(d.places, id)
	}
}

// restore loses everything but a backup, which was made while the cluster served.
func (d *drill) restore() {
	must := d.load.acknowledged()
	file, err := os.Create(filepath.Join(d.dir, "backup"))
	if err != nil {
		d.t.Fatal(err)
	}
	defer file.Close()
	if err := d.cl.SaveSnapshot(testContext(d.t), file); err != nil {
		d.t.Fatal(err)
	}
	d.pause(0, time.Minute)
	d.crash()
	for _, id := range drillNodes {
		d.wipe(id)
	}
	if _, err := file.Seek(0, 0); err != nil {
		d.t.Fatal(err)
	}
	chosen := drillNodes[d.rng.IntN(3)]
	if _, err := raftlease.RestoreSnapshot(d.path(chosen), file, drillTTL); err != nil {
		d.t.Fatal(err)
	}
	d.begin(chosen)
	d.check(must)
}

// recover loses two of three disks, or only believes so: then they come back later.
func (d *drill) recover() {
	must := d.load.acknowledged()
	time.Sleep(5 * time.Second) // in which every member hears of that
	d.crash()
	chosen := drillNodes[d.rng.IntN(3)]
	back := d.memory == nil && d.rng.IntN(2) == 0
	for _, id := range drillNodes {
		if id != chosen && !back {
			d.wipe(id)
		}
	}
	if _, err := raftlease.Recover(d.path(chosen), drillTTL); err != nil {
		d.t.Fatal(err)
	}
	d.begin(chosen)
	d.check(must)
}

// begin starts the node with which the new cluster begins, and then the others.
func (d *drill) begin(chosen string) {
	d.t.Helper()
	d.start(chosen)
	d.eventually("the new cluster begins", func() bool { s := d.nodes[chosen].Status(); return s.State != "waiting" && s.State != "forming" })
	d.pause(0, time.Minute)
	for _, id := range drillNodes {
		if id != chosen {
			d.start(id)
			d.pause(0, 10*time.Second)
		}
	}
	d.ready()
}

// ready waits until all are members of one cluster. Who has ended by itself is started again.
func (d *drill) ready() {
	d.t.Helper()
	d.eventually("all nodes are in one cluster", func() bool {
		clusters := map[string]bool{}
		for id, n := range maps.Clone(d.nodes) {
			select {
			case <-n.Done():
				if !errors.Is(n.Err(), raftlease.ErrRemoved) {
					d.t.Fatalf("node %s: %v", id, n.Err())
				}
				d.start(id)
			default:
			}
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			err := d.nodes[id].Ready(ctx)
			cancel()
			s := d.nodes[id].Status()
			clusters[s.Cluster] = true
			if err != nil || len(s.Members) != len(drillNodes) {
				return false
			}
		}
		return len(clusters) == 1
	})
}

func (d *drill) eventually(what string, ok func() bool) {
	d.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(drillStep) {
		if time.Since(began) > 5*time.Minute {
			for id, n := range d.nodes {
				d.t.Logf("node %s: %+v", id, n.Status())
			}
			d.t.Fatalf("it did not happen: %s", what)
		}
	}
}

// check looks for values in the new cluster that are older than they have to be. must has
// the number of the value that each name has to have, or a later one.
func (d *drill) check(must map[string]int) {
	d.t.Helper()
	for name, least := range must {
		r, err := d.cl.Get(testContext(d.t), name)
		got := 0
		if err == nil {
			_, err = fmt.Sscan(string(r.Data), &got)
		}
		if err != nil || got < least {
			d.t.Errorf("G5: the value of %s is %q, %v; want %d or a later one", name, r.Data, err, least)
		}
		d.kept++
	}
}

// end lets the new cluster work, and judges what the holders saw.
func (d *drill) end() {
	d.pause(10*time.Second, time.Minute)
	if d.load.count() == d.granted {
		d.t.Error("nothing is granted in the new cluster")
	}
	d.load.end()
	d.cl.Close()
	for _, n := range d.nodes {
		if err := n.Close(); err != nil {
			d.t.Error(err)
		}
	}
	for _, err := range slices.Concat(oracle.CheckHolds(d.load.holds), d.load.wrong) {
		d.t.Error(err)
	}
}
