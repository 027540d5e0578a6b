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
	var blocked sync.WaitGroup
	blocked.Go(func() { assertRaise(t, f, "job", 1, 1) })
	for range 2 { // each call waits for the file lock, or behind the call that has no deadline
		ctx, cancel := context.WithTimeout(bg, 10*time.Millisecond)
		if _, err := f.Raise(ctx, "job", 2); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want context.DeadlineExceeded", err)
		}
		cancel()
	}
	frozen.Close()
	blocked.Wait()
}
