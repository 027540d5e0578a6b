package wait

import (
	"errors"
	"slices"
	"sync"
)

// Notices creates the errors for a wait that affects all jobs of a process alike, such as that of a node which has not
// started to serve. Every job gets the error, but [FirstToLog] lets only one of them log it. The zero value is ready to
// use, and it is safe for concurrent use.
type Notices struct {
	mu     sync.Mutex
	logged []string // the causes that a job has logged; see causeOf
}

// New returns an error with this text.
func (n *Notices) New(text string) error { return &notice{text, n} }

type notice struct {
	text   string
	source *Notices
}

func (e *notice) Error() string { return e.text }

// FirstToLog reports whether the caller should log err. It returns false if err wraps an error of a [Notices] for whose
// cause it has already returned true, and during a cluster's first start, which its nodes log.
func FirstToLog(err error) bool {
	if IsFirstStart(err) {
		return false
	}
	e, is := errors.AsType[*notice](err)
	if !is {
		return true
	}
	n, cause := e.source, causeOf(e.text)
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Contains(n.logged, cause) {
		return false
	}
	n.logged = append(n.logged, cause)
	return true
}
