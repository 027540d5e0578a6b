package fence

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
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
		ctx, cancel := context.WithTimeoutCause(bg, 10*time.Millisecond, ErrStale)
		if _, err := f.Raise(ctx, "job", 2); !errors.Is(err, ErrStale) {
			t.Errorf("got %v, want the cause of the context", err)
		}
		cancel()
	}
	frozen.Close()
	blocked.Wait()
}

func TestFile_RefusesWhatIsNoSmallFile(t *testing.T) {
	for name, c := range map[string]struct {
		create func(path string) error
		want   string
	}{
		"4 GiB":     {func(path string) error { return os.Truncate(writeMarks(t, path, "{}"), 4<<30) }, "limit of 64 MiB"},
		"device":    {func(path string) error { return os.Symlink("/dev/zero", path) }, "want a regular file"},
		"pipe":      {func(path string) error { return syscall.Mkfifo(path, 0o600) }, "want a regular file"},
		"directory": {func(path string) error { return os.Mkdir(path, 0o700) }, "want a regular file"},
	} {
		path := filepath.Join(t.TempDir(), "marks")
		if err := c.create(path); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenFile(path); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q in it", name, err, c.want)
		}
	}
}

// SMB refuses to rename over a file that any process has open.
func TestFile_KeepsNothingOpenBetweenCalls(t *testing.T) {
	path := filepath.Join(t.TempDir(), "marks")
	writer, reader := openFile(t, path), openFile(t, path)
	assertRaise(t, writer, "x", 7, 7)
	assertRaise(t, reader, "x", 6, 7)
	descriptors, _ := filepath.Glob("/proc/self/fd/*") // the pattern is valid
	for _, link := range descriptors {
		if target, _ := os.Readlink(link); strings.HasPrefix(target, path) {
			t.Errorf("%s is still open", target)
		}
	}
	runtime.KeepAlive([]*File{writer, reader}) // the garbage collector would close their files
}
