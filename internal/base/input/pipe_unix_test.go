//go:build unix

package input

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// newPipe returns the path of a named pipe. Unless write is nil, it runs once a reader has opened the pipe.
func newPipe(t *testing.T, write func(io.Writer)) string {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	if write != nil {
		writer.Go(func() {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				t.Error(err)
				return
			}
			defer f.Close()
			write(f)
		})
	}
	return path
}

func TestReadFile_ReadsAPipeUpToTheLimit(t *testing.T) {
	text := strings.Repeat("x", 1<<20) // more than the buffer of a pipe
	write := func(w io.Writer) { io.WriteString(w, text) }
	if got, err := ReadFile(newPipe(t, write), len(text)); string(got) != text || err != nil {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
	if _, err := ReadFile(newPipe(t, write), 1000); !errors.Is(err, ErrTooLarge) {
		t.Errorf("beyond the limit: %v", err)
	}
}

func TestReadPipe_GivesUp(t *testing.T) {
	_, err := readPipe(newPipe(t, nil), 10, 20*time.Millisecond, time.Hour)
	if err == nil || !strings.HasSuffix(err.Error(), "is a pipe to which nothing was written within 20ms") {
		t.Errorf("without a writer: %v", err)
	}

	path := newPipe(t, nil)
	writer, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	io.WriteString(writer, "half")
	_, err = readPipe(path, 10, time.Hour, 20*time.Millisecond)
	if err == nil || !strings.HasSuffix(err.Error(), "is a pipe whose writer did not finish within 20ms") {
		t.Errorf("with a writer that stalls: %v", err)
	}
}
