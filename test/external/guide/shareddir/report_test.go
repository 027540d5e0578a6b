//go:build linux

package shareddir

import (
	"context"
	"errors"
	realos "os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runUnfrozen lets the recipe's system calls run without a pause.
func runUnfrozen(t *testing.T) {
	os = newSteppedOS(func() {})
	t.Cleanup(os.closeDirs)
}

// A replica freezes while it builds the report, and loses its lease. It wakes after its successor has published.
func TestReport_KeepsTheFileOfTheSuccessor(t *testing.T) {
	runUnfrozen(t)
	shared := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		ctx, stop := context.WithCancel(t.Context())
		var replicas sync.WaitGroup
		start := func(buildReport func(context.Context) ([]byte, error)) {
			r := jobs.New(store, jobs.Config{})
			registerReport(r, shared, buildReport)
			replicas.Go(func() {
				if err := r.Run(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		frozen, wake := make(chan struct{}), make(chan struct{})
		start(func(context.Context) ([]byte, error) {
			close(frozen)
			<-wake
			return []byte("old"), nil
		})
		<-frozen
		start(func(context.Context) ([]byte, error) { return []byte("new"), nil })
		_, err := store.Break(ctx, "orders/report")
		check(t, err)
		time.Sleep(time.Hour)
		synctest.Wait()
		close(wake)
		stop()
		replicas.Wait()
	})
	if got, err := realos.ReadFile(shared + "/report.csv"); string(got) != "new" {
		t.Errorf(`the report is %q, %v; want "new"`, got, err)
	}
}

func TestEnter_IgnoresOtherEntries(t *testing.T) {
	runUnfrozen(t)
	holders := t.TempDir()
	others := []string{holders + "/.snapshot", holders + "/lost+found"} // sort before and after a holder
	for _, other := range others {
		check(t, realos.Mkdir(other, 0o777))
	}
	_, err := enter(holders, 1)
	check(t, err)
	for _, other := range others {
		_, err := realos.Stat(other)
		check(t, err)
	}
}

func TestEnter_RefusesFallenTokensUntilTheHoldersAreEmptied(t *testing.T) {
	runUnfrozen(t)
	holders := t.TempDir()
	own, err := enter(holders, 100)
	check(t, err)
	if _, err := enter(holders, 9); !errors.Is(err, fence.ErrStale) || !strings.Contains(err.Error(), own) {
		t.Fatalf("got %v, want ErrStale with the path %s", err, own)
	}
	check(t, realos.RemoveAll(holders))
	_, err = enter(holders, 9)
	check(t, err)
}

func TestRecipe_BuildsWithPackageOS(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs the compiler")
	}
	source, err := realos.ReadFile("recipe_test.go")
	check(t, err)
	file := filepath.Join(t.TempDir(), "recipe.go")
	check(t, realos.WriteFile(file, []byte(strings.Replace(string(source), "import (", `import ("os"`, 1)), 0o600))
	if out, err := exec.Command("go", "build", file).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
