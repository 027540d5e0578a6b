//go:build unix

package access

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Opening a pipe blocks until it has a writer, and Node.Close waits for a reload in progress.
func TestOpen_RejectsPipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rules")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("got %v", err)
	}
}
