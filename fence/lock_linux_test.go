package fence

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"
)

func TestFile_LockedByAFrozenProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "marks")
	f := openFile(t, path)
	frozen, err := os.Open(path + ".lock")
	if err == nil {
		err = syscall.Flock(int(frozen.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		t.Fatal(err)
	}
	var patient sync.WaitGroup
	patient.Go(func() { raise(t, f, "job", 1, 1) })
	for range 2 { // at the file, or behind the patient call
		ctx, cancel := context.WithTimeout(bg, 10*time.Millisecond)
		if _, err := f.Raise(ctx, "job", 2); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v, want that the context has ended", err)
		}
		cancel()
	}
	frozen.Close()
	patient.Wait()
}
