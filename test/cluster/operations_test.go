package cluster

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/cluster/netns"
	"github.com/raftlease/raftlease/test/cluster/oracle"
)

var (
	operationSteps   = flag.Int("operations.steps", 2, "ordinary operations that real processes live through")
	operationSeed    = flag.Uint64("operations.seed", 1, "seed of their order; 0 takes a random one")
	operationOutages = flag.Bool("operations.outages", false, "also cut nodes off and lock their database, which takes longer")
)

// service is a cluster of the program with a record in a database, and what a platform does with it.
type service struct {
	*binaries
	rng  *rand.Rand
	ids  []string // of the nodes that are to run
	made int

	database string            // the file with the record
	hosts    *netns.Net        // nil for loopback
	hostOf   map[string]string // by node

	// Of these two, one is granted at the start and has to stay, the other after every operation.
	kept, last lease.Grant
	slowest    time.Duration // from the end of an operation to a grant
}

// inRandomOrder goes through ordinary operations while holders fight for leases: there is one cluster all the
// time, never two believers (G1), tokens rise (G2), nobody loses a lease early (G3), and the votes recover (G5).
// The time until leases are served again depends on the machine: it is told here, and TestYear limits it.
func inRandomOrder(t *testing.T, b *binaries) {
	t.Parallel()
	seed := *operationSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("the same order again: -operations.seed=%d -operations.steps=%d -operations.outages=%t", seed, *operationSteps, *operationOutages)
	s := &service{binaries: b, rng: rand.New(rand.NewPCG(seed, 0)), ids: []string{"a", "b", "c"}, database: filepath.Join(b.dir, "app.db")}
	b.cluster = "sqlite:" + s.database + "#orders"
	operations := s.prepare()
	s.join(s.ids...)
	var err error
	if s.kept, err = b.cl.Acquire(testContext(t), "kept", "the test", time.Hour); err != nil {
		t.Fatal(err)
	}
	s.recovers()
	holders := startLoad(b.cl, seed, 2*time.Second)
	defer func() {
		b.cl.Close()
		holders.end()
		for _, err := range slices.Concat(oracle.CheckHolds(holders.holds), holders.wrong) {
			t.Error(err)
		}
		t.Logf("%d grants; leases were served at most %v after an operation", holders.count(), s.slowest.Round(time.Millisecond))
	}()
	for step := range *operationSteps {
		s.rng.Shuffle(len(s.ids), func(i, j int) { s.ids[i], s.ids[j] = s.ids[j], s.ids[i] })
		o := operations[s.rng.IntN(len(operations))]
		t.Logf("%d: %s, of %v", step+1, o.name, s.ids)
		o.do()
		s.serves()
		s.recovers()
	}
}

type operation struct {
	name string
	do   func()
}

// prepare returns the operations of this run, and makes the hosts that they need.
func (s *service) prepare() []operation {
	operations := []operation{
		{"scale", s.scale},
		{"down to one and back", s.shrink},
		{"rolling update", s.update},
		{"rolling restart", s.restart},
		{"crash of one", func() { s.crash(s.ids[0]) }},
		{"crash of all", func() { s.crash(s.ids...) }},
		{"new addresses", s.move},
		{"lost disk", s.wipe},
		{"freeze", s.freeze},
	}
	if !*operationOutages {
		return operations
	}
	operations = append(operations, operation{"registry away", s.withoutRegistry})
	if err := s.onHosts(); err != nil {
		s.t.Logf("no node is cut off: %v", err)
		return operations
	}
	return append(operations, operation{"cut off", s.cutOff})
}

// serves checks that the client of the first day gets a larger token, and still has its first lease.
func (s *service) serves() {
	s.t.Helper()
	began, ctx := time.Now(), testContext(s.t)
	g, err := s.cl.Acquire(ctx, fmt.Sprint("after ", s.last.Token), "the test", time.Minute)
	if err != nil || g.Token <= s.last.Token {
		s.t.Fatalf("token %d after %d: %v", g.Token, s.last.Token, err)
	}
	s.last, s.slowest = g, max(s.slowest, time.Since(began))
	if s.kept, err = s.cl.Renew(ctx, s.kept, time.Hour); err != nil {
		s.t.Fatal(err)
	}
}

// recovers waits until all nodes know the same cluster and the same three voters, which answer.
func (s *service) recovers() {
	s.t.Helper()
	var status client.Status
	var err error
	eventually(s.t, "all nodes know the same three voters", func() bool {
		votes := map[string]int{}
		for _, id := range s.ids {
			if status, err = s.cl.Status(testContext(s.t), s.peers[id]); err != nil || status.Leader == "" {
				return false
			}
			voters := votersOf(status)
			for _, m := range voters {
				if m.Silent > 0 || !slices.Contains(s.ids, m.ID) || len(voters) != 3 {
					return false
				}
				votes[status.Cluster+m.Server]++
			}
		}
		return len(votes) == 3
	}, func() { s.t.Logf("status %+v, %v", status, err) })
}

func votersOf(status client.Status) []client.Member {
	return slices.DeleteFunc(slices.Clone(status.Members), func(m client.Member) bool { return !m.Voter })
}

func (s *service) add() {
	s.made++
	id := fmt.Sprint("n", s.made)
	s.ids = append(s.ids, id)
	s.place(id)
	s.join(id)
}

func (s *service) retire(nodes int) {
	s.stop(s.ids[:nodes]...)
	s.ids = s.ids[nodes:]
}

// scale goes from three nodes to five, or back.
func (s *service) scale() {
	if len(s.ids) == 5 {
		s.retire(2)
		return
	}
	s.add()
	s.add()
}

// shrink goes down to one node and back to three. A database cannot tell that a voter will not return, so an
// operator stops and removes the last two, as docs/SQL.md says.
func (s *service) shrink() {
	s.retire(len(s.ids) - 3)
	s.recovers()
	for _, id := range s.ids[1:] {
		s.stop(id)
		if err := s.cl.RemoveMember(testContext(s.t), id); err != nil {
			s.t.Fatal(err)
		}
		s.until(s.ids[0], "knows one voter", func(status client.Status) bool { return len(votersOf(status)) == 1 })
	}
	s.ids = s.ids[:1]
	s.serves()
	s.add()
	s.add()
}

func (s *service) update() {
	for range len(s.ids) {
		s.add()
		s.retire(1)
		s.recovers()
	}
}

func (s *service) restart() {
	for _, id := range s.ids {
		s.stop(id)
		s.join(id)
	}
}

func (s *service) crash(ids ...string) {
	s.kill(ids...)
	for _, id := range ids {
		s.run[id] = s.start(id)
	}
}

// move gives all nodes but one a new address at once. By that one the client finds them.
func (s *service) move() {
	for _, id := range s.ids[1:] {
		s.place(id)
	}
	s.crash(s.ids[1:]...)
}

func (s *service) wipe() {
	s.lose(s.ids[0])
	s.join(s.ids[0])
}

// lose ends a node with its disk.
func (s *service) lose(id string) {
	s.kill(id)
	if err := os.RemoveAll(s.dirOf(id)); err != nil {
		s.t.Fatal(err)
	}
	s.serves()
}

// freeze is a cut, as the others see it.
func (s *service) freeze() {
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
		if err := s.run[s.ids[0]].cmd.Process.Signal(signal); err != nil {
			s.t.Fatal(err)
		}
		s.serves()
	}
}
