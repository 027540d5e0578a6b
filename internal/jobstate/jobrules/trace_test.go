package jobrules

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// intendedDifferences lists how statuses have changed since the latest release, by their reasons. Each function removes
// its difference from the two statuses, which are decoded from JSON. The changelog must describe each of them.
var intendedDifferences = map[string]func(released, current map[string]any){}

// The other tests of this package check properties, and so accept many changes of what an operator sees. This one repeats
// the random walks of the latest release. After each event, the job must have the status that the release has shown, both
// from this build's record and from the release's.
func TestTrace_MatchesTheLatestRelease(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: builds the tests of the latest release")
	}
	c := &statusComparison{needed: map[string]bool{}}
	steps, failures := 0, 0
	for seed, walk := range traceLatestRelease(t) {
		steps += len(walk.Steps)
		if difference := c.replay(t, walk); difference != "" {
			if failures++; failures <= 3 {
				t.Errorf("seed %d, %s: %s", seed, walk.Options, difference)
			}
		}
	}
	if failures > 0 || steps == 0 {
		t.Fatalf("%d walks differ in a trace of %d events; if users gain from the change, add it to intendedDifferences", failures, steps)
	}
	for reason := range intendedDifferences {
		if !c.needed[reason] {
			t.Errorf("no walk shows the intended difference %q: remove it", reason)
		}
	}
}

// traceLatestRelease calls writeTrace in the source of the latest release, and returns the walks.
func traceLatestRelease(t *testing.T) (walks []tracedWalk) {
	const repository, ownDir = "../../..", "internal/jobstate/jobrules"
	const caller = "package jobrules\n\nimport \"testing\"\n\nfunc TestWriteTrace(t *testing.T) { writeTrace(t, \"trace.json\") }\n"
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	run := func(name string, args ...string) {
		t.Helper()
		cmd := exec.Command(name, args...)
		cmd.Env = append(os.Environ(), "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
	}
	list, err := os.ReadFile(repository + "/test/compat/releases.txt")
	check(err)
	releases, root := strings.Fields(string(list)), t.TempDir()
	archive, dir := filepath.Join(root, "release.tar"), filepath.Join(root, ownDir)
	run("git", "-C", repository, "archive", "-o", archive, releases[len(releases)-1])
	run("tar", "-xf", archive, "-C", root)
	check(os.WriteFile(filepath.Join(dir, "trace_caller_test.go"), []byte(caller), 0o600))
	// With -trimpath, the build cache serves the release in a new directory.
	run("go", "-C", dir, "test", "-trimpath", "-vet=off", "-count=1", "-run=^TestWriteTrace$")
	text, err := os.ReadFile(filepath.Join(dir, "trace.json"))
	check(err)
	check(json.Unmarshal(text, &walks))
	return walks
}

// statusComparison compares statuses, and notes which of the intended differences it has met.
type statusComparison struct{ needed map[string]bool }

// replay applies the events of a released walk by their names, so that a new event does not change the walk. It describes
// the first difference, or returns "".
func (c *statusComparison) replay(t *testing.T, walk tracedWalk) string {
	_, sets := optionSets()
	w := newWorld(sets[walk.Options])
	var path *step
	for _, released := range walk.Steps {
		i := slices.IndexFunc(events, func(e event) bool { return e.name == released.Event })
		if i < 0 {
			t.Fatalf("the release has the event %q, and this build does not", released.Event)
		}
		path = &step{path, &events[i], w.now}
		if w = w.after(events[i]); w == nil {
			return fmt.Sprintf("the last event cannot happen in this build:%v", path)
		}
		if d := c.compare(t, released.Status, w.showStored(t, w.encodeRecord(t))); d != "" {
			return fmt.Sprintf("the status differs:%v\n%s", path, d)
		}
		if d := c.compare(t, released.Status, w.showStored(t, released.Record)); d != "" {
			return fmt.Sprintf("the status of the release's record differs:%v\n%s", path, d)
		}
	}
	return ""
}

// compare describes the fields in which two statuses differ without intention, or returns "".
func (c *statusComparison) compare(t *testing.T, releasedText, currentText []byte) (difference string) {
	if bytes.Equal(releasedText, currentText) {
		return ""
	}
	var released, current map[string]any
	if json.Unmarshal(releasedText, &released) != nil || json.Unmarshal(currentText, &current) != nil {
		t.Fatalf("a status is no JSON object:\n%s\n%s", releasedText, currentText)
	}
	difference = describeFields(released, current)
	for reason, remove := range intendedDifferences {
		remove(released, current)
		if rest := describeFields(released, current); rest != difference {
			c.needed[reason], difference = true, rest
		}
	}
	return difference
}

// describeFields returns a line for each field that differs.
func describeFields(released, current map[string]any) string {
	var lines []string
	for _, status := range []map[string]any{released, current} {
		for field := range status {
			if !reflect.DeepEqual(released[field], current[field]) {
				lines = append(lines, fmt.Sprintf("%s is %v, and was %v", field, current[field], released[field]))
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "\n")
}
