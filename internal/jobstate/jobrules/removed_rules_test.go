package jobrules

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Each case removes one rule from a copy of the source. The search must then find the violation.
func TestRemovedRules(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: compiles the package once for each rule")
	}
	for _, c := range []struct{ rule, file, old, new, options, want string }{
		{"a time that can run does", "times.go", "case c.isTooLate(t):", "case c.isTooLate(t) || !c.replica.EveryTime:", "Attempts", "a time is skipped without cause"},
		{"a checkpoint carries over", "checkpoint.go", "; isOwn {", "; isOwn || true {", "Attempts", "a run does not find the shared checkpoint"},
		{"a pause keeps a restart", "pause.go", " && !c.pauseDelays(t)", "", "Restartable", "G11: a restart is lost"},
		{"a request waits for a restart", "order.go", "waits && c.wouldOvertake(t, restart)", "waits && false", "Restartable", "a request goes before a restart"},
		{"a due time waits for a trigger's restart", "order.go", "attemptsFirst || restart.Manual", "attemptsFirst", "Restartable", "a time goes before a restart that it does not replace"},
		{"a new schedule keeps a delayed time", "reschedule.go", "r.Tasks = append(r.Tasks, t)", "", "Jitter", "a run has the wrong period"}, // the lost time leaves a gap
		{"a crash has a latest time", "run.go", "ended = earlier(ended, control.Expires)", "", "Attempts,CatchUp", "an attempt starts later than CatchUp"},
		{"a cancellation outlasts a crash", "startup.go", "v.Canceled = e.Token", "", "Startup", "a waiting replica runs a canceled task"},
		{"each version keeps its backoff", "startup.go", "if restarts || ", "if true || restarts || ", "Attempts,Startup", "a version loses its backoff"},
		{"each time keeps its checkpoint", "checkpoint.go", "owner.ScheduledAt = r.LastFailure.ScheduledAt", "", "CatchUp,EveryTime", "a run does not find"},
		{"a checkpoint stays private without EveryTime", "checkpoint.go", "r.Private == r.LastFailure.Token || mayContinue", "mayContinue", "CatchUp,EveryTime", "a run does not find"},
		{"a period starts where the last one ended", "period.go", "start := r.PeriodEnd", "start := time.Time{}", "CatchUp,EveryTime", "a run has the wrong period"},
		{"an unfinished time keeps its period", "period.go", " && !c.isIrregular(p)", "", "CatchUp,EveryTime", "a run has the wrong period"},
		{"a backfill starts each time once", "run.go", "c.advanceBackfill(t.ScheduledAt)", "", "Attempts", "after its success"},
		{"a dismissal accounts for the times that it closes", "owed.go", "r.Deferred = append(r.Deferred, owed...)", "", "CatchUp,EveryTime", "a dismissed time is still owed"},
		{"an uncalled run restarts", "run.go", "e.restarts = uncalled || ", "e.restarts = ", "Jitter", "G11: a restart is lost"},
		{"the first period covers the registration", "period.go", "first = earlier(first, s(at))", "", "Attempts", "a run has the wrong period"},
		{"a cancellation ends the attempts of a backfill", "commands.go", `c.dropTasks("", c.continuesBackfill)`, "", "Attempts", "a run starts unasked"},
		{"a due time goes before a backfill", "order.go", " && len(r.Backfill) == 0", "", "Attempts", "a backfill goes before a due time"},
		{"a failed trigger can be dismissed", "repair.go", "at = unlistedProblemTime(c.Record)\n", "", "Jitter", "a dismissal without a time is refused"},
		{"a restore protects the times that may have run", "repair.go", "!named && at.Before(r.MayHaveRunBefore())", "!named && false", "Jitter", "a rerun takes a time that may have run"},
		{"a trigger that a restore skips hides nothing", "restored.go", "c.keepPeriod(t)", "", "Jitter", "a trigger hides the problem"},
		{"a permanent error ends the attempts", "run.go", "case e.canceled, e.permanent:", "case e.canceled:", "Attempts", "an attempt follows a permanent error"},
	} {
		t.Run(c.rule, func(t *testing.T) {
			source, err := os.ReadFile(c.file)
			if err != nil || strings.Count(string(source), c.old) != 1 {
				t.Fatalf("%s does not have %q once: %v", c.file, c.old, err)
			}
			mutant, overlay := filepath.Join(t.TempDir(), c.file), filepath.Join(t.TempDir(), "overlay.json")
			text, err := json.Marshal(map[string]any{"Replace": map[string]string{c.file: mutant}})
			err = errors.Join(err, os.WriteFile(overlay, text, 0o600), os.WriteFile(mutant, []byte(strings.Replace(string(source), c.old, c.new, 1)), 0o600))
			if err != nil {
				t.Fatal(err)
			}
			out, _ := exec.Command("go", "test", "-vet=off", "-overlay", overlay, "-run", "TestSearch/^with,"+c.options+"$", "-search.disturbances=3").CombinedOutput()
			if !strings.Contains(string(out), c.want) {
				t.Errorf("the search does not report %q", c.want)
			}
			t.Logf("%s", out)
		})
	}
}
