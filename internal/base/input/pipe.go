package input

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"
)

const (
	// pipeOpenTimeout is how long a pipe may have no writer.
	pipeOpenTimeout = 5 * time.Second
	// pipeReadTimeout leaves time for a writer that asks its user for a passphrase.
	pipeReadTimeout = time.Minute

	pipePollInterval = 10 * time.Millisecond
)

// readPipe reads a named pipe to its end. It does not block in the call that opens the pipe, which nothing could interrupt.
func readPipe(path string, limit int, openTimeout, readTimeout time.Duration) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	now := time.Now()
	pipe := &pipeReader{file: f, openDeadline: now.Add(openTimeout), readDeadline: now.Add(readTimeout)}
	_ = f.SetReadDeadline(pipe.readDeadline) // macOS has no deadlines for a named pipe, and returns EAGAIN instead of blocking
	content, err := ReadAll(pipe, limit)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, fmt.Errorf("%s is a pipe whose writer did not finish within %v", path, readTimeout)
	case err == nil && len(content) == 0:
		return nil, fmt.Errorf("%s is a pipe to which nothing was written within %v", path, openTimeout)
	}
	return content, err
}

// pipeReader reads a pipe in non-blocking mode, which reports its end for as long as it has no writer.
type pipeReader struct {
	file                       *os.File
	openDeadline, readDeadline time.Time
	hasData                    bool
}

func (p *pipeReader) Read(b []byte) (int, error) {
	for time.Now().Before(p.readDeadline) {
		n, err := p.file.Read(b)
		p.hasData = p.hasData || n > 0
		awaitsWriter := err == io.EOF && !p.hasData && time.Now().Before(p.openDeadline)
		if !awaitsWriter && !errors.Is(err, syscall.EAGAIN) {
			return n, err
		}
		time.Sleep(pipePollInterval)
	}
	return 0, os.ErrDeadlineExceeded
}
