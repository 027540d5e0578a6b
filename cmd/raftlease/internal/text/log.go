package text

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	logWriteTimeout = time.Second // how long a write to a log may block its caller
	maxPendingLines = 1024        // how many writes may wait for a blocked log
)

// NewLog returns a writer for the messages of a command that must go on when w blocks, as standard error does on a full
// pipe or a stopped terminal. A command that waited for w would keep renewing a lease whose program has ended.
//
// Write returns after at most a second, and never fails. Messages that w has not taken by then follow in order, unless
// too many are waiting or the process exits first. The writer escapes text as NewPrintableWriter does, and is safe for
// concurrent use.
func NewLog(w io.Writer) io.Writer { return &logWriter{w: NewPrintableWriter(w)} }

type logWriter struct {
	w io.Writer

	mu      sync.Mutex
	pending int
	last    chan struct{} // closed when the latest message is written; nil before the first
}

// Write implements io.Writer.
func (l *logWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	if l.pending == maxPendingLines {
		l.mu.Unlock()
		return len(p), nil
	}
	message, previous, written := bytes.Clone(p), l.last, make(chan struct{})
	l.pending, l.last = l.pending+1, written
	l.mu.Unlock()
	go func() { // ends when w takes the message, or with the process
		defer close(written)
		if previous != nil {
			<-previous
		}
		_, _ = l.w.Write(message) // there is no other place to report an error
		l.mu.Lock()
		defer l.mu.Unlock()
		l.pending--
	}()
	select {
	case <-written:
	case <-time.After(logWriteTimeout):
	}
	return len(p), nil
}
