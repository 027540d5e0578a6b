// Package seed gives tests their random numbers. The seed is fixed, so that a commit is always tested with the same
// inputs. RAFTLEASE_SEED=fresh draws a new seed for each test binary, and RAFTLEASE_SEED=51 selects that seed. A test that
// fails prints its seed, and the command that repeats it.
//
// A seed repeats a test's own choices. It does not repeat Go's scheduling or the library's jitter; tools/replay does.
package seed

import (
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

const variable = "RAFTLEASE_SEED"

var (
	selected      = sync.OnceValues(func() (uint64, error) { return parse(os.Getenv(variable)) })
	packageDir, _ = os.Getwd() // before a test changes it
	rapidSeeded   sync.Once
)

// parse returns the seed that a value of RAFTLEASE_SEED selects. It is never 0, which flags use for "not set".
func parse(setting string) (uint64, error) {
	switch setting {
	case "":
		return 1, nil
	case "fresh":
		return 1 + rand.Uint64N(1<<32), nil
	}
	n, err := strconv.ParseUint(setting, 10, 64)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%s is %q; want \"fresh\" or a positive number, such as 51", variable, setting)
	}
	return n, nil
}

// Get returns the seed, which is the same for all tests of a binary. If t fails, it logs the command that repeats it.
func Get(t testing.TB) uint64 {
	t.Helper()
	return Or(t, 0)
}

// Or is Get for a test that has a flag for its seed. It returns flagValue, unless that is 0.
func Or(t testing.TB, flagValue uint64) uint64 {
	t.Helper()
	n, err := selected()
	if err != nil {
		t.Fatal(err)
	}
	if flagValue != 0 {
		n = flagValue
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("seed %d; repeat with: %s", n, command(n, t.Name()))
		}
	})
	return n
}

// command returns a shell command that runs the top-level test of name with seed n, and with the current flags that
// decide what it does.
func command(n uint64, name string) string {
	test, _, _ := strings.Cut(name, "/")
	text := fmt.Sprintf("%s=%d go -C '%s' test -count=1 -run '^%s$'", variable, n, packageDir, test)
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.short" || f.Name == "test.timeout" || !strings.HasPrefix(f.Name, "test.") {
			text += fmt.Sprintf(" '-%s=%s'", strings.TrimPrefix(f.Name, "test."), f.Value)
		}
	})
	return text
}

// Generator is a random number generator that is safe for concurrent use.
type Generator struct{ *rand.Rand }

// Rand returns a generator whose numbers depend only on the seed and the name of t. A test that repeats its steps
// therefore calls Rand once, before its loop.
func Rand(t testing.TB) Generator {
	t.Helper()
	name := fnv.New64()
	name.Write([]byte(t.Name()))
	return Generator{rand.New(&lockedSource{source: rand.NewPCG(Get(t), name.Sum64())})}
}

// Duration returns a duration in [0, limit). It panics unless limit is positive.
func (g Generator) Duration(limit time.Duration) time.Duration {
	return time.Duration(g.Int64N(int64(limit)))
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}

// Rapid passes the seed to pgregory.net/rapid, unless -rapid.seed is set, and returns t. Write
// rapid.Check(seed.Rapid(t), property).
func Rapid(t *testing.T) *testing.T {
	t.Helper()
	n := Get(t)
	rapidSeeded.Do(func() { // an import of rapid would add it to every module that uses this package
		if value := flag.Lookup("rapid.seed").Value; value.String() == "0" {
			_ = value.Set(strconv.FormatUint(n, 10)) // accepts every uint64
		}
	})
	return t
}
