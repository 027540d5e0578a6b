//go:build linux

package shareddir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	realos "os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/internal/testkit/seed"
)

type enterFunc = func(holders string, token uint64) (own string, err error)

// A task is what a holder does in dir after it has entered.
type task = func(own, dir string, token uint64) error

func writeReport(own, dir string, token uint64) error {
	return publish(own, dir+"/report", fmt.Append(nil, "report of ", token))
}

// compact moves the files of dir/in into an archive.
func compact(own, dir string, _ uint64) error {
	archive := map[string]string{} // by the input's name, so that a repeated run adds nothing twice
	data, err := os.ReadFile(dir + "/archive")
	if err == nil {
		err = json.Unmarshal(data, &archive)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	inputs, err := os.ReadDir(dir + "/in")
	if err != nil {
		return err
	}
	for _, in := range inputs {
		data, err := os.ReadFile(dir + "/in/" + in.Name())
		if err != nil {
			return err
		}
		archive[in.Name()] = string(data)
	}
	data, _ = json.Marshal(archive) // strings always encode
	if err := publish(own, dir+"/archive", data); err != nil {
		return err
	}
	for _, in := range inputs {
		if err := discard(own, dir+"/in/"+in.Name()); err != nil {
			return err
		}
	}
	return nil
}

// A turn lets one holder take some steps. The others are frozen meanwhile.
type turn struct {
	token uint64
	steps int
}

const (
	toTheEnd  = 1000 // more steps than any holder takes
	lastToken = 10   // has more digits than the others
)

// A trial is one schedule in a directory of its own.
type trial struct {
	dir       string
	enter     enterFunc
	task      task
	inputs    []string // the names of the files that have arrived
	entered   uint64   // the highest token for which enter has succeeded
	published uint64   // the token in the report
	results   map[uint64]error
}

// play runs the turns, and then a last holder alone. It returns the first violation. A holder that has steps left has
// crashed. An input arrives before each of the first turns.
func play(t *testing.T, dir string, enter enterFunc, task task, turns []turn) (violation error) {
	check(t, realos.MkdirAll(dir+"/in", 0o777))
	defer realos.RemoveAll(dir)
	tr := &trial{dir: dir, enter: enter, task: task, results: map[uint64]error{}}
	holders := map[uint64]func() (struct{}, bool){}
	for _, turn := range append(slices.Clip(turns), turn{lastToken, toTheEnd}) {
		if len(tr.inputs) < 4 {
			name := fmt.Sprint("input", len(tr.inputs))
			tr.inputs = append(tr.inputs, name)
			check(t, realos.WriteFile(dir+"/in/"+name, []byte(name), 0o666))
		}
		if holders[turn.token] == nil {
			next, stop := iter.Pull(tr.holder(turn.token))
			defer stop()
			holders[turn.token] = next
		}
		for i, more := 0, true; i < turn.steps && more; i++ {
			_, more = holders[turn.token]()
			if err := errors.Join(tr.checkReport(), tr.checkInputs()); err != nil {
				return err
			}
		}
	}
	if err := tr.results[lastToken]; err != nil {
		return fmt.Errorf("the last holder failed: %w", err)
	}
	if left, _ := realos.ReadDir(dir + "/in"); len(left) > 0 && tr.published != lastToken {
		return errors.New("the last holder has neither emptied the inputs nor written the report")
	}
	return nil
}

// holder returns the steps of a holder that enters and does the task.
func (tr *trial) holder(token uint64) iter.Seq[struct{}] {
	return func(yield func(struct{}) bool) {
		var mine *steppedOS
		mine = newSteppedOS(func() {
			yield(struct{}{})
			os = mine
		})
		defer mine.closeDirs()
		os = mine
		own, err := tr.enter(tr.dir+"/holders", token)
		if err == nil {
			tr.entered = max(tr.entered, token)
			err = tr.task(own, tr.dir, token)
		}
		if err == nil && mine.unsynced[tr.dir] {
			err = errors.New("the target directory is not synced")
		}
		tr.results[token] = err
	}
}

// checkReport requires a complete report, which no holder replaces once a later one has entered.
func (tr *trial) checkReport() error {
	text, err := realos.ReadFile(tr.dir + "/report")
	if errors.Is(err, fs.ErrNotExist) && tr.published == 0 {
		return nil
	}
	var by uint64
	_, err = fmt.Sscanf(string(text), "report of %d", &by)
	if err != nil || (by != tr.published && by < tr.entered) {
		return fmt.Errorf("the report is %q after that of %d, and %d has entered", text, tr.published, tr.entered)
	}
	tr.published = by
	return nil
}

// checkInputs requires each input to be in its file or in the archive.
func (tr *trial) checkInputs() error {
	archive, _ := realos.ReadFile(tr.dir + "/archive") // missing at first
	for _, name := range tr.inputs {
		_, err := realos.Stat(tr.dir + "/in/" + name)
		if err != nil && !strings.Contains(string(archive), fmt.Sprintf("%q:%[1]q", name)) {
			return fmt.Errorf("%s is lost", name)
		}
	}
	return nil
}

// schedules crashes or freezes holder 1 at every step, wakes it at every step of holder 2, and then mixes three holders
// at random.
func schedules(t *testing.T) (all [][]turn) {
	const steps = 32 // more than holder 1 or 2 takes for either task
	for i := range steps {
		all = append(all, []turn{{1, i}})
		for j := range steps {
			all = append(all, []turn{{1, i}, {2, j}, {1, toTheEnd}, {2, toTheEnd}})
		}
	}
	rng := seed.Rand(t)
	for range 500 {
		var turns []turn
		for range 12 {
			turns = append(turns, turn{uint64(1 + rng.IntN(3)), 1 + rng.IntN(10)})
		}
		all = append(all, turns)
	}
	return all
}

var tasks = map[string]task{"report": writeReport, "compact": compact}

func TestRecipe_HoldsWhereverAHolderFreezes(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: plays thousands of schedules on real files")
	}
	for name, task := range tasks {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir() + "/shared"
			for _, turns := range schedules(t) {
				if err := play(t, dir, enter, task, turns); err != nil {
					t.Fatalf("turns %v: %v", turns, err)
				}
			}
		})
	}
}

// Each simpler form of enter fails in some schedule, which also shows that the schedules can find a fault.
func TestRecipe_NeedsTheCheckAndTheRemoval(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: plays thousands of schedules on real files")
	}
	for form, wrong := range map[string]enterFunc{
		"no removal": simplerEnter(true, func(string) error { return nil }),
		"no check":   simplerEnter(false, func(other string) error { return os.RemoveAll(other) }),
		"a rename instead of the removal": simplerEnter(true, func(other string) error {
			return os.Rename(other, filepath.Dir(other)+"."+filepath.Base(other))
		}),
	} {
		for name, task := range tasks {
			dir := t.TempDir() + "/shared"
			fails := func(turns []turn) bool { return play(t, dir, wrong, task, turns) != nil }
			if !slices.ContainsFunc(schedules(t), fails) {
				t.Errorf("%s: no schedule refutes an enter with %s", name, form)
			}
		}
	}
}

func simplerEnter(checks bool, revoke func(other string) error) enterFunc {
	return func(holders string, token uint64) (string, error) {
		own := filepath.Join(holders, fmt.Sprintf("%020d", token))
		if err := os.MkdirAll(own, 0o777); err != nil {
			return "", err
		}
		entries, err := os.ReadDir(holders)
		for _, e := range entries {
			other := filepath.Join(holders, e.Name())
			if other > own && checks {
				return "", fence.ErrStale
			}
			if other < own && err == nil {
				err = revoke(other)
			}
		}
		return own, err
	}
}
