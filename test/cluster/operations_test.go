//go:build unix

package cluster

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/netns"
	"github.com/raftlease/raftlease/internal/testkit/oracle"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

var (
	operationSteps   = flag.Int("operations.steps", 2, "number of routine operations to perform on real processes")
	operationSeed    = flag.Uint64("operations.seed", 0, "seed of their order; overrides RAFTLEASE_SEED")
	operationOutages = flag.Bool("operations.outages", false, "also cut nodes off and lock their database, which takes longer")
)

// service is a binaryCluster with its registry in a database, and the operations that a platform performs on it.
type service struct {
	*binaryCluster
	rng         *rand.Rand
	ids         []string // the nodes that should be running
	nodesAdded  int
	addressedAt map[string]time.Time // when assignAddress was last called for each node

	databasePath string            // the file that contains the cluster record
	hosts        *netns.Net        // nil for loopback
	hostOf       map[string]string // the network namespace of each node

	// longGrant is acquired at the start and must survive every operation. latestGrant is a new grant, acquired after
	// each operation.
	longGrant, latestGrant lease.Grant
	longestOutage          time.Duration // the longest time from the end of an operation to a grant
}

// testRandomOperations performs routine operations while holders compete for leases. There must always be one
// cluster, holders must not overlap (G1), tokens must increase (G2), no lease may be lost early (G3), and the
// voters must recover (G5). The time until leases are served again depends on the machine, so this test only logs
// it, and TestOperations_KeepOneHolder bounds it.
func testRandomOperations(t *testing.T, b *binaryCluster) {
	t.Parallel()
	seed := seed.Or(t, *operationSeed)
	s := &service{binaryCluster: b, rng: rand.New(rand.NewPCG(seed, 0)), ids: []string{"a", "b", "c"}, databasePath: filepath.Join(b.Dir, "app.db")}
	s.addressedAt = map[string]time.Time{}
	b.Setting = "sqlite:" + s.databasePath + "#orders"
	operations := s.prepareOperations()
	s.startAndAwaitJoin(s.ids...)
	var err error
	s.longGrant, err = b.client.Acquire(testContext(t), "kept", "the test", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	s.awaitThreeVoters()
	holders := startLoad(b.client, seed, 2*time.Second)
	defer func() {
		b.client.Close()
		holders.stopAndWait()
		for _, err := range slices.Concat(oracle.CheckHolds(holders.holds), holders.violations) {
			t.Error(err)
		}
		t.Logf("%d grants; leases were served at most %v after an operation", holders.grantCount(), s.longestOutage.Round(time.Millisecond))
	}()
	for step := range *operationSteps {
		s.rng.Shuffle(len(s.ids), func(i, j int) { s.ids[i], s.ids[j] = s.ids[j], s.ids[i] })
		o := operations[s.rng.IntN(len(operations))]
		t.Logf("%d: %s, of %v", step+1, o.name, s.ids)
		o.do()
		s.checkServes()
		s.awaitThreeVoters()
	}
}

type operation struct {
	name string
	do   func()
}

// prepareOperations returns the operations that this run may perform, and creates the network namespaces that they
// need.
func (s *service) prepareOperations() []operation {
	operations := []operation{
		{"scale", s.scale},
		{"down to one and back", s.shrink},
		{"rolling update", s.rollingUpdate},
		{"rolling restart", s.rollingRestart},
		{"crash of one", func() { s.crash(s.ids[0]) }},
		{"crash of all", func() { s.crash(s.ids...) }},
		{"new addresses", s.changeAddresses},
		{"lost disk", s.replaceDisk},
		{"freeze", s.freeze},
	}
	if !*operationOutages {
		return operations
	}
	operations = append(operations, operation{"registry unavailable", s.replaceNodeWithoutRegistry})
	if err := s.useNamespaces(); err != nil {
		s.t.Logf("no node is cut off: %v", err)
		return operations
	}
	return append(operations, operation{"cut off", s.cutOff})
}

// checkServes checks that the original client can acquire a new lease with a higher token, and can still renew its
// first lease.
func (s *service) checkServes() {
	s.t.Helper()
	began, ctx := time.Now(), testContext(s.t)
	g, err := s.client.Acquire(ctx, fmt.Sprint("after ", s.latestGrant.Token), "the test", time.Minute)
	if err != nil || g.Token <= s.latestGrant.Token {
		s.t.Fatalf("token %d after %d: %v", g.Token, s.latestGrant.Token, err)
	}
	s.latestGrant, s.longestOutage = g, max(s.longestOutage, time.Since(began))
	s.longGrant, err = s.client.Renew(ctx, s.longGrant, time.Hour)
	if err != nil {
		s.t.Fatal(err)
	}
}

// awaitThreeVoters waits until all nodes report the same cluster and the same three responsive voters.
func (s *service) awaitThreeVoters() {
	s.t.Helper()
	var status client.Status
	var err error
	eventually(s.t, "all nodes know the same three voters", func() bool {
		votes := map[string]int{}
		for _, id := range s.ids {
			status, err = s.client.Status(testContext(s.t), s.Addrs[id])
			if err != nil || status.Leader == "" {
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

func (s *service) addNode() {
	s.nodesAdded++
	id := fmt.Sprint("n", s.nodesAdded)
	s.ids = append(s.ids, id)
	s.assignAddress(id)
	s.startAndAwaitJoin(id)
}

func (s *service) stopNodes(nodes int) {
	s.Stop(s.ids[:nodes]...)
	s.ids = s.ids[nodes:]
}

// scale grows the service from three nodes to five, or shrinks it from five to three.
func (s *service) scale() {
	if len(s.ids) == 5 {
		s.stopNodes(2)
		return
	}
	s.addNode()
	s.addNode()
}

// shrink scales down to one node and back to three. A database cannot report that a voter is permanently gone, so the
// test acts as the operator: it stops and removes the second and third voter, as docs/operations/membership.md describes.
func (s *service) shrink() {
	s.stopNodes(len(s.ids) - 3)
	s.awaitThreeVoters()
	for _, id := range s.ids[1:] {
		s.Stop(id)
		if err := s.client.RemoveMember(testContext(s.t), id); err != nil {
			s.t.Fatal(err)
		}
		s.awaitStatus(s.ids[0], "knows one voter", func(status client.Status) bool { return len(votersOf(status)) == 1 })
	}
	s.ids = s.ids[:1]
	s.checkServes()
	s.addNode()
	s.addNode()
}

func (s *service) rollingUpdate() {
	for range len(s.ids) {
		s.addNode()
		s.stopNodes(1)
		s.awaitThreeVoters()
	}
}

func (s *service) rollingRestart() {
	for _, id := range s.ids {
		s.Stop(id)
		s.startAndAwaitJoin(id)
	}
}

func (s *service) crash(ids ...string) {
	s.Kill(ids...)
	for _, id := range ids {
		s.Start(id)
	}
}

// changeAddresses gives all nodes but one a new address at once. The client finds them through the remaining one. That
// is the node with the oldest address, because the client may not have learned the newer ones yet.
func (s *service) changeAddresses() {
	remaining := slices.MinFunc(s.ids, func(a, b string) int { return s.addressedAt[a].Compare(s.addressedAt[b]) })
	moved := slices.DeleteFunc(slices.Clone(s.ids), func(id string) bool { return id == remaining })
	for _, id := range moved {
		s.assignAddress(id)
	}
	s.crash(moved...)
}

func (s *service) replaceDisk() {
	s.killAndWipe(s.ids[0])
	s.startAndAwaitJoin(s.ids[0])
}

// killAndWipe kills a node and deletes its data directory.
func (s *service) killAndWipe(id string) {
	s.Kill(id)
	s.Wipe(id)
	s.checkServes()
}

// freeze stops and resumes a node. To the other nodes, that looks like a partition.
func (s *service) freeze() {
	node := s.Nodes[s.ids[0]]
	node.Freeze()
	s.checkServes()
	node.Thaw()
	s.checkServes()
}
