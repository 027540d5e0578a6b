package compare

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// childEnv makes this test binary a worker or a node: its value says which.
const childEnv = "RAFTLEASE_TEST_CHILD"

// part says what a child process does. With Peers it is a node, whose record is in the
// database of DSN if there is one; else a worker: on the database of DSN, or else on the
// cluster with the members Addrs.
type part struct {
	ID    string
	TTL   time.Duration
	DSN   string
	Addrs []string
	Off   time.Duration // how wrong its wall clock is

	Dir, Listen string
	Peers       map[string]string
}

// report is one line that a child writes.
type report struct {
	What  string // ready, granted (to its probe), act, or a lease.HoldEventKind
	Token uint64 `json:",omitempty"`
	// At is when it was, of an act when its worker last found that its grant is
	// good: in Unix nanoseconds. All processes are on one machine.
	At int64
}

// Situations mostly wait, so more of them are played at a time than there are
// cores. One at a time gives quieter numbers.
var abreast = flag.Int("abreast", 4, "number of scenarios that run in parallel")

func TestMain(m *testing.M) {
	if spec := os.Getenv(childEnv); spec != "" {
		if err := play(spec); err != nil {
			fmt.Fprintln(os.Stderr, "child process:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	flag.Parse()
	if err := flag.Set("test.parallel", strconv.Itoa(*abreast)); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// child is what every child process has.
type child struct {
	part
	wires *wires
	clock *wallClock

	mu      sync.Mutex
	out     *json.Encoder
	contend chan struct{} // closed when a worker shall want the lease
}

// play is the whole of a child process. It ends, in good order, when its standard
// input does; until then each line is a command.
func play(spec string) error {
	c := &child{wires: newWires(), out: json.NewEncoder(os.Stdout), contend: make(chan struct{})}
	if err := json.Unmarshal([]byte(spec), &c.part); err != nil {
		return err
	}
	c.clock = &wallClock{off: c.Off}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
			c.obey(strings.Fields(in.Text()))
		}
	}()
	if c.Peers != nil {
		return c.beNode(ctx)
	}
	return c.work(ctx)
}

// obey carries out a command: "contend", "cut ADDR…", "mend" or "step DURATION".
func (c *child) obey(words []string) {
	switch words[0] {
	case "contend":
		close(c.contend)
	case "cut":
		c.wires.cut(words[1:]...)
	case "mend":
		c.wires.mend()
	case "step":
		d, err := time.ParseDuration(words[1])
		if err != nil {
			panic(err)
		}
		c.clock.step(d)
	default:
		panic("no command " + words[0])
	}
}

func (c *child) tell(what string, token uint64, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.out.Encode(report{What: what, Token: token, At: at.UnixNano()}) // nobody is left to tell
}
