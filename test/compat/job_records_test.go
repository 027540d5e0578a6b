package compat

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

var newJobsName = flag.String("jobs.add", "", "add testdata/NAME.jobs.json, written by this build")

// savedJobs is the content of a store in which a release has played jobCases.
type savedJobs struct {
	Leases   []savedLease      `json:"leases"`
	Statuses []json.RawMessage `json:"statuses"` // what jobs.List of that release returned
}

type savedLease struct {
	Name  string `json:"name"`
	Owner string `json:"owner,omitempty"`
	Token uint64 `json:"token,omitempty"`
	Data  string `json:"data,omitempty"`
}

// saveJobs plays jobCases with this build, and writes the store's content to path.
func saveJobs(t *testing.T, path string) {
	store := memstore.New()
	defer store.Close()
	var saved savedJobs
	var replicas sync.WaitGroup
	cases := slices.DeleteFunc(slices.Clone(jobCases), func(c jobCase) bool { return c.retired })
	for _, c := range cases {
		end := time.Now().Add(recordedAfter + time.Second)
		replicas.Go(func() {
			stop := c.play(t, store)
			time.Sleep(time.Until(end))
			stop(false)
		})
	}
	defer replicas.Wait()
	time.Sleep(recordedAfter)
	synctest.Wait()
	leases, err := store.List(t.Context(), "")
	must(t, err)
	for _, l := range leases {
		saved.Leases = append(saved.Leases, savedLease{l.Name, l.Owner, l.Token, string(l.Data)})
	}
	for _, c := range cases {
		status, err := jobs.Get(t.Context(), store, c.name)
		if err != nil || status.State != c.state {
			t.Fatalf("%s is %s (%v), want %s", c.name, status.State, err, c.state)
		}
		text, err := json.Marshal(status)
		must(t, err)
		saved.Statuses = append(saved.Statuses, text)
	}
	text, err := json.MarshalIndent(saved, "", "\t")
	must(t, err, os.WriteFile(path, append(text, '\n'), 0o644))
}

// restore returns a store with the saved data, and with the saved grants under their original tokens. They are not renewed.
func (s savedJobs) restore(t *testing.T) *memstore.Store {
	store, ctx := memstore.New(), t.Context()
	t.Cleanup(func() { store.Close() })
	var lastToken uint64
	write := func(name, data string) {
		g, err := store.Acquire(ctx, name, "restore", time.Minute)
		must(t, err, store.Put(ctx, g, []byte(data)), store.Release(ctx, g))
		lastToken = g.Token
	}
	// The held leases come first, because the tokens of a store only rise.
	leases := slices.Clone(s.Leases)
	slices.SortFunc(leases, func(a, b savedLease) int { return cmp.Compare(a.Token, b.Token) })
	firstHeld := slices.IndexFunc(leases, func(l savedLease) bool { return l.Token != 0 })
	for _, l := range leases[firstHeld:] {
		for lastToken+1 < l.Token {
			write("unused", "")
		}
		g, err := store.Acquire(ctx, l.Name, l.Owner, time.Minute)
		must(t, err, store.Put(ctx, g, []byte(l.Data)))
		if lastToken = g.Token; g.Token != l.Token {
			t.Fatalf("%s has token %d, want %d", l.Name, g.Token, l.Token)
		}
	}
	for _, l := range leases[:firstHeld] {
		write(l.Name, l.Data)
	}
	for range 1000 { // passes the tokens of the results in the records
		write("unused", "")
	}
	return store
}

// eachSavedJobs calls f for the saved jobs of each release, at the virtual time at which they were saved.
func eachSavedJobs(t *testing.T, f func(*testing.T, savedJobs, *memstore.Store)) {
	paths, _ := filepath.Glob("testdata/*.jobs.json")
	if len(paths) == 0 {
		t.Fatal("no saved jobs")
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			var saved savedJobs
			text, err := os.ReadFile(path)
			must(t, err, json.Unmarshal(text, &saved))
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(recordedAfter)
				f(t, saved, saved.restore(t))
			})
		})
	}
}

// This build shows the records of each release with every JSON field and value that the release showed.
func TestGolden_JobStatuses(t *testing.T) {
	if *newJobsName != "" {
		synctest.Test(t, func(t *testing.T) { saveJobs(t, filepath.Join("testdata", *newJobsName+".jobs.json")) })
	}
	eachSavedJobs(t, func(t *testing.T, saved savedJobs, store *memstore.Store) {
		for _, text := range saved.Statuses {
			var want, got map[string]any
			must(t, json.Unmarshal(text, &want))
			name := want["name"].(string)
			status, err := jobs.Get(t.Context(), store, name)
			must(t, err)
			text, err = json.Marshal(status)
			must(t, err, json.Unmarshal(text, &got))
			wantContained(t, name, got, want)
		}
	})
}

// wantContained checks that the JSON value got equals want, except that its objects may have more fields.
func wantContained(t *testing.T, path string, got, want any) {
	switch want := want.(type) {
	case map[string]any:
		object, _ := got.(map[string]any)
		for key, value := range want {
			wantContained(t, path+"."+key, object[key], value)
		}
	case []any:
		array, _ := got.([]any)
		if len(array) != len(want) {
			t.Errorf("%s has %d elements, want %d", path, len(array), len(want))
			return
		}
		for i, value := range want {
			wantContained(t, fmt.Sprintf("%s[%d]", path, i), array[i], value)
		}
	default:
		if got != want {
			t.Errorf("%s is %v, want %v", path, got, want)
		}
	}
}

// describeRun returns "TIME#ATTEMPT=CHECKPOINT". Only a cron job has a time. A period that is neither empty nor an hour
// long is shown as "START-TIME".
func describeRun(run *jobs.Run) string {
	text := fmt.Sprintf("#%d=%s", run.Attempt, run.LastCheckpoint())
	if !run.ScheduledAt.IsZero() {
		text = run.ScheduledAt.Format("15:04") + text
	}
	if period := run.ScheduledAt.Sub(run.PeriodStart); period != 0 && period != time.Hour {
		text = run.PeriodStart.Format("15:04-") + text
	}
	return text
}

// This build continues each job where a release left it. It keeps checkpoints, attempts, pauses and triggers, and repeats
// no scheduled time or start-up task that has succeeded.
func TestGolden_JobsContinue(t *testing.T) {
	eachSavedJobs(t, func(t *testing.T, saved savedJobs, store *memstore.Store) {
		var replicas sync.WaitGroup
		for _, c := range jobCases {
			if !slices.ContainsFunc(saved.Leases, func(l savedLease) bool { return l.Name == c.name+"/.job" }) {
				continue // the release did not have the case's features
			}
			replicas.Go(func() {
				var mu sync.Mutex
				var calls []string
				stop := c.start(store, "new", hourly, func(ctx context.Context, run *jobs.Run) error {
					mu.Lock()
					calls = append(calls, describeRun(run))
					mu.Unlock()
					if c.kind() == "loop" || c.kind() == "shards" {
						<-ctx.Done()
					}
					return nil
				})
				time.Sleep(time.Hour)
				stop(false)
				if got := strings.Join(calls, " "); got != c.next {
					t.Errorf("%s: calls %q, want %q", c.name, got, c.next)
				}
			})
		}
		replicas.Wait()
	})
}
