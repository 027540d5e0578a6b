package scenario

import (
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

var (
	seed    = flag.Uint64("scenario.seed", 1, "the scenario that TestRun_PrintsAResult runs")
	verbose = flag.Bool("scenario.log", false, "print what the nodes log")
)

func runInBubble(t *testing.T, s Scenario) (r Result) {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	if *verbose {
		logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	synctest.Test(t, func(t *testing.T) {
		var err error
		r, err = Run(s, logger)
		if err != nil {
			t.Fatal(err)
		}
	})
	return r
}

// tools/regressions runs this test for each seed, and reads the line that it prints.
func TestRun_PrintsAResult(t *testing.T) {
	line, err := json.Marshal(runInBubble(t, Draw(*seed)))
	if err != nil {
		t.Fatal(err)
	}
	fmt.Printf("result: %s\n", line)
}

// G9: an isolated leader loses its own leases, and the others serve again after the timeout.
func TestRun_MeasuresAFailover(t *testing.T) {
	r := runInBubble(t, Scenario{sites: make([]int, 3), writeTimes: make([]time.Duration, 3), events: []event{{kind: isolation, at: time.Second}}})
	if !slices.Equal(r.Lost, []int{0}) || r.Outage < 700*time.Millisecond || r.Outage > 3*time.Second {
		t.Errorf("got %+v, want node 0 to lose its leases, and an outage of about a second", r)
	}
}
