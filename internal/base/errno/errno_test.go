package errno

import (
	"io"
	"io/fs"
	"runtime"
	"syscall"
	"testing"
)

func TestIs(t *testing.T) {
	const windowsDiskFull = syscall.Errno(112)
	for cause, want := range map[error]bool{
		syscall.ENOSPC:  true,
		windowsDiskFull: runtime.GOOS == "windows",
		syscall.EROFS:   false,
		io.EOF:          false,
	} {
		if got := Is(&fs.PathError{Op: "write", Err: cause}, syscall.ENOSPC); got != want {
			t.Errorf("%q counts as a full disk: %v, want %v", cause, got, want)
		}
	}
}
