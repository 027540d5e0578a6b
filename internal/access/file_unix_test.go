//go:build unix

package access

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Nobody may ever write to a pipe, and a node that closes waits for its last look.
func TestOpen_Pipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rules")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("got %v", err)
	}
}
