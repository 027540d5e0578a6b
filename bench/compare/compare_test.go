package main

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/bench/load"
	"github.com/raftlease/raftlease/test/servers"
)

func TestMain(m *testing.M) {
	if os.Getenv(turnVariable) != "" {
		main()
		return
	}
	os.Setenv("GORACE", "atexit_sleep_ms=10 "+os.Getenv("GORACE")) // otherwise each turn takes a second to exit
	os.Exit(m.Run())
}

// This test checks only that each system runs, not how fast it is.
func TestCompare_RunsEverySystem(t *testing.T) {
	for _, s := range systems {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			var out strings.Builder
			err := compare(t.Context(), []string{"-systems", s.name, "-schedulers=", "-workers=1,2", "-rounds=1", "-duration=1ms", "-out", dir}, &out, &out)
			if strings.Contains(out.String(), servers.ErrNotInstalled.Error()) && os.Getenv("CI") == "" {
				t.Skip(&out)
			}
			if err != nil {
				t.Fatalf("%v\n%s", err, &out)
			}
			read := func(name string) []byte {
				b, err := os.ReadFile(filepath.Join(dir, name))
				if err != nil {
					t.Fatal(err)
				}
				return b
			}
			var r report
			if err := json.Unmarshal(read("compare.json"), &r); err != nil || r.Systems[0].Medians[1].Release.Calls < 2 {
				t.Errorf("JSON: %+v, %v; want a release by each of two workers", r, err)
			}
			if err := xml.Unmarshal(read("compare.svg"), &struct{}{}); err != nil {
				t.Errorf("chart: %v", err)
			}
			if table := string(read("compare.md")); !strings.Contains(table, "| "+s.title) {
				t.Errorf("the table has no row for the system:\n%s", table)
			}
		})
	}
}

func TestCompare_RunsEveryScheduler(t *testing.T) {
	for _, s := range schedulers {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			var out strings.Builder
			err := compare(t.Context(), []string{"-systems=", "-schedulers", s.name, "-jobs=3", "-rounds=1", "-out", t.TempDir()}, &out, &out)
			if strings.Contains(out.String(), servers.ErrNotInstalled.Error()) && os.Getenv("CI") == "" {
				t.Skip(&out)
			}
			if err != nil || !strings.Contains(out.String(), "| "+s.title+" | ") {
				t.Errorf("error %v, want a row for the scheduler:\n%s", err, &out)
			}
		})
	}
}

func TestBurst_RejectsARepeatedRun(t *testing.T) {
	b := newBurst(2)
	b.schedule(0)
	for range 2 {
		b.recordStart(0)
		b.finished <- struct{}{}
	}
	if _, err := b.await(t.Context()); err == nil {
		t.Error("no error, although one job ran twice and the other never")
	}
}

func TestReport_HasTheMedianOfEachNumber(t *testing.T) {
	s := systemResults{system: system{title: "x"}}
	for _, r := range []load.Result{
		{PerSecond: 90_000, Acquire: load.Latency{P50: 2}, Renew: load.Latency{P50: 0.01}},
		{PerSecond: 100, Acquire: load.Latency{P50: 9}, Renew: load.Latency{P50: 0.02}},
		{PerSecond: 2000, Acquire: load.Latency{P50: 1}, Renew: load.Latency{P50: 0.09}},
	} {
		s.addRound(turnResult{Results: []load.Result{r}})
	}
	got := report{Workers: []int{1}, Systems: []systemResults{s}}.table()
	for _, want := range []string{"| x | 2.00 · 0.020 · 2,000 |", " 100 to 90,000 |"} {
		if !strings.Contains(got, want) {
			t.Errorf("%s\nlacks %q", got, want)
		}
	}
}

func TestReport_LeadsWithTheLastOutcome(t *testing.T) {
	s := schedulerResults{title: "x", Rounds: [][]burstResult{{
		{LastOutcome: 5000, LastStart: 1000, CPUPerRun: 1.5},
		{LastOutcome: 3000, LastStart: 2500, CPUPerRun: 1},
		{LastOutcome: 4000, LastStart: 2000, CPUPerRun: 2},
	}}}
	got := report{Jobs: []int{1}, Schedulers: []schedulerResults{s}}.table()
	if want := "| x | 4.00 (3.00 to 5.00) · 2.00 · 1.50 |"; !strings.Contains(got, want) {
		t.Errorf("%s\nlacks %q", got, want)
	}
}
