package hostile

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

var full = flag.Bool("hostile.full", false, "attack with full force, and hold renewals to their quiet pace")

// program is the path of the program that users run.
var program string

func TestMain(m *testing.M) {
	if spec := os.Getenv(holdEnv); spec != "" {
		if err := work(spec); err != nil {
			fmt.Fprintln(os.Stderr, "holders:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Setenv("GORACE", "atexit_sleep_ms=10 "+os.Getenv("GORACE")) // else each process takes a second to end
	flag.Parse()
	dir, err := os.MkdirTemp("", "hostile")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	program = filepath.Join(dir, "raftlease")
	if out, err := exec.Command("go", "build", "-o", program, "github.com/raftlease/raftlease/cmd/raftlease").CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "build: %v: %s", err, out)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

// attack is one way to hurt a member. size is how much of it there is: its meaning is the attack's.
type attack struct {
	name        string
	run         func(t testing.TB, c *cluster, to *node, size int)
	short, full int
}

var attacks = []attack{
	{"terms that leap", terms, 1, 1},
	{"entries and configurations that make no sense", entries, 1, 1},
	{"lengths without end", lengths, 4, 256},
	{"compressed bombs", bombs, 8, 512},
	{"large and deep JSON", bodies, 4, 64},
	{"connections that stall", stalls, 500, 5000},
	{"streams that are reset, and headers without end", frames, 2000, 100000},
	{"links that are flooded", links, 1000, 100000},
	{"watchers that never read", watchers, 50, 2000},
	{"members that are none", strangers, 50, 1000},
	{"waiters", crowd, 300, 20000},
	{"data", hoard, 40, 2000},
}

// Nobody who may only connect can take a lease from its holder, stop a node or change the
// leader, or fill its memory (G8).
func TestAttacks(t *testing.T) {
	t.Parallel()
	holders, ttl := 30, 15*time.Second
	if *full {
		holders, ttl = 100, 5*time.Second
		patience = 6 * time.Minute // a process that does little looks for garbage every two minutes, and gives back slowly
	}
	c := start(t, program, "")
	c.hold(holders, ttl, "")
	for _, a := range attacks {
		t.Run(a.name, func(t *testing.T) { c.withstands(t, a) })
	}
}

// withstands lets a be done to the leader, and then to a follower.
func (c *cluster) withstands(t *testing.T, a attack) {
	here := *c
	here.t = t
	c = &here
	leader, follower, term := c.roles()
	before := c.memory()
	var quiet time.Duration
	size := a.short
	if *full {
		size = a.full
		c.holders.look()
		<-time.After(5 * time.Second) // to compare with
		quiet, _, _, _ = c.holders.look()
	}
	began := time.Now()
	for _, to := range []*node{leader, follower} {
		a.run(t, c, to, size)
	}
	c.renew(t)
	took, most := time.Since(began), c.memory()
	p99, worst, n, lost := c.holders.look()
	t.Logf("%v; memory %v, then %v MiB; %d renewals, p99 %v, quiet %v, longest %v", took.Round(time.Millisecond), before, most, n, p99, quiet, worst)
	if len(lost) > 0 {
		t.Fatalf("%d holders lost their leases, the first: %v", len(lost), lost[0])
	}
	for id, n := range c.nodes {
		if !n.alive() {
			t.Fatalf("node %s has ended", id)
		}
	}
	if lead, _, now := c.roles(); now != term {
		t.Errorf("node %s led in term %d, now %s leads in term %d", leader.id, term, lead.id, now)
	}
	if *full && p99 > 10*max(quiet, 2*time.Millisecond) {
		t.Errorf("renewals took up to %v (p99), and %v before", p99, quiet)
	}
	c.eventually(fmt.Sprintf("memory of %v MiB comes back from %v", before, most), func() bool {
		for id, n := range c.nodes {
			if n.memory() > before[id]+50 {
				return false
			}
		}
		return true
	})
}
