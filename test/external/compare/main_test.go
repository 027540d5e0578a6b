package compare

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
)

// childEnv is the environment variable that makes this test binary run as a worker or a node. Its value is a
// childSpec in JSON.
const childEnv = "RAFTLEASE_TEST_CHILD"

// childSpec describes a child process. If Peers is set, it is a node, and DSN optionally names its registry.
// Otherwise it is a worker, which uses whichever is set: the PostgreSQL database DSN, SQLiteFile or the cluster at Addrs.
type childSpec struct {
	ID          string
	TTL         time.Duration
	DSN         string
	SQLiteFile  string
	NoProbes    bool // the worker does not probe whether the store grants leases
	Addrs       []string
	ClockOffset time.Duration // how far off the child's wall clock is

	Dir, Listen string
	Peers       map[string]string
	Exposed     bool // the node behaves as if it listened on all interfaces, as in production, and so waits at its first start
}

// report is one line that a child writes.
type report struct {
	What  string // ready, granted (for a probe), act (a write), stalled (before a write), or a lease.HoldEventKind
	Token uint64 `json:",omitempty"`
	// At is the time of the event in Unix nanoseconds. For a write, it is when the worker last checked its grant
	// successfully. All processes are on one machine.
	At int64
}

// Scenarios mostly wait, so more of them run in parallel than there are cores. Running one at a time gives less
// noisy numbers.
var parallelScenarios = flag.Int("abreast", 4, "number of scenarios that run in parallel")

func TestMain(m *testing.M) {
	process.RunIfChild(childEnv, runChild)
	flag.Parse()
	if err := flag.Set("test.parallel", strconv.Itoa(*parallelScenarios)); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// child is the state of a child process.
type child struct {
	childSpec
	network     *faultyNetwork
	clock       *wallClock
	sqliteClock wallClock // the time of day as SQLite sees it in this process

	mu              sync.Mutex
	out             *json.Encoder
	startContending chan struct{} // closed when a worker should start competing for the lease

	stallNextWrite atomic.Bool
	resumeWrite    chan struct{} // closed when the stalled write may proceed
}

// runChild is the main function of a child process. It executes each line of standard input as a command, and shuts
// down gracefully when standard input is closed.
func runChild(spec childSpec) error {
	c := &child{childSpec: spec, network: newFaultyNetwork(), out: json.NewEncoder(os.Stdout), startContending: make(chan struct{})}
	c.clock = &wallClock{offset: c.ClockOffset}
	c.resumeWrite = make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
			c.execute(strings.Fields(in.Text()))
		}
	}()
	if c.Peers != nil {
		return c.runNode(ctx)
	}
	return c.runWorker(ctx)
}

// execute executes a command: "contend", "stall", "resume", "cut ADDR…", "heal", "step DURATION" or
// "step-sqlite DURATION".
func (c *child) execute(words []string) {
	switch words[0] {
	case "contend":
		close(c.startContending)
	case "stall":
		c.stallNextWrite.Store(true)
	case "resume":
		close(c.resumeWrite)
	case "cut":
		c.network.cut(words[1:]...)
	case "heal":
		c.network.heal()
	case "step":
		c.clock.shift(mustParseDuration(words[1]))
	case "step-sqlite":
		c.sqliteClock.shift(mustParseDuration(words[1]))
	default:
		panic("unknown command " + words[0])
	}
}

func mustParseDuration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		panic(err)
	}
	return d
}

func (c *child) emit(what string, token uint64, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.out.Encode(report{What: what, Token: token, At: at.UnixNano()}) // an error means that the test has exited
}
