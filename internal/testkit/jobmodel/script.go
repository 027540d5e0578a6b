package jobmodel

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// script holds what a randomized run needs besides its model: its random choices, and a timeline of its events.
type script struct {
	random *rand.Rand

	mu       sync.Mutex // also guards the fields that the model shares with its jobs
	timeline []string
}

func (s *script) sleepUpTo(limit time.Duration) {
	time.Sleep(time.Duration(s.random.Int64N(int64(limit))))
}

func (s *script) withLock(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *script) note(format string, args ...any) {
	s.withLock(func() {
		s.timeline = append(s.timeline, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
	})
}
