package seed

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestParse(t *testing.T) {
	for setting, want := range map[string]uint64{"": 1, "51": 51, "0": 0, "-1": 0, "random": 0} {
		if got, err := parse(setting); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q selects %d (%v), want %d", setting, got, err, want)
		}
	}
	drawn := map[uint64]bool{}
	for range 5 {
		n, _ := parse("fresh")
		drawn[n] = true
	}
	if len(drawn) == 1 {
		t.Errorf("all fresh seeds are %v", drawn)
	}
}

// failedTest is a test that has failed, and records its log.
type failedTest struct {
	testing.TB
	log string
}

func (*failedTest) Failed() bool                      { return true }
func (f *failedTest) Logf(format string, args ...any) { f.log += fmt.Sprintf(format, args...) }

func TestOr_FailurePrintsTheCommand(t *testing.T) {
	var failed failedTest
	t.Run("subtest", func(t *testing.T) {
		failed.TB = t
		Or(&failed, 51)
	})
	for _, want := range []string{"RAFTLEASE_SEED=51 go -C '" + packageDir, "-run '^TestOr_FailurePrintsTheCommand$'"} {
		if !strings.Contains(failed.log, want) {
			t.Errorf("the log is %q, want %q in it", failed.log, want)
		}
	}
}

func TestRand_DependsOnTheSeedAndTheName(t *testing.T) {
	first := Rand(t).Uint64()
	if second := Rand(t).Uint64(); second != first {
		t.Errorf("one test draws %d and %d", first, second)
	}
	t.Run("subtest", func(t *testing.T) {
		if Rand(t).Uint64() == first {
			t.Error("a subtest repeats the numbers of its parent")
		}
	})
}

func TestRapid_RepeatsItsInputs(t *testing.T) {
	var inputs [2][]int
	for i := range inputs {
		rapid.Check(Rapid(t), func(t *rapid.T) { inputs[i] = append(inputs[i], rapid.Int().Draw(t, "input")) })
	}
	if !slices.Equal(inputs[0], inputs[1]) || len(slices.Compact(inputs[0])) < 2 {
		t.Errorf("the inputs are %v, want the same varied ones twice", inputs)
	}
}
