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

// ErrRoutine is matched by the errors of a wait that no job logs, because it is routine and the nodes log it.
var ErrRoutine = errors.New("routine wait")

// New returns an error that wraps cause, and has its text.
func (n *Notices) New(cause error) error { return &notice{cause, n} }

type notice struct {
	error
	source *Notices
}

func (e *notice) Unwrap() error { return e.error }

// FirstToLog reports whether the caller should log err. It returns false if err wraps an error of a [Notices] for whose
// cause it has already returned true, or if err matches [ErrRoutine].
func FirstToLog(err error) bool {
	if errors.Is(err, ErrRoutine) {
		return false
	}
	e, is := errors.AsType[*notice](err)
	if !is {
		return true
	}
	n, cause := e.source, causeOf(e.Error())
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Contains(n.logged, cause) {
		return false
	}
	n.logged = append(n.logged, cause)
	return true
}
