package gocronlease

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// In an outage every tick of every job fails, so a skipLog logs each key once per skipLogWindow, and only so many keys.
const (
	skipLogWindow    = time.Minute
	maxKeysPerWindow = 20
)

// skipLog logs the runs that gocron skips because Lock has failed. It is safe for concurrent use.
type skipLog struct {
	logger *slog.Logger // nil for the default

	mu        sync.Mutex
	windowEnd time.Time
	keys      []string // logged in the current window
}

// add logs err, unless it is routine: another replica has the run, or this one is shutting down.
func (s *skipLog) add(key string, err error) {
	if errors.Is(err, lease.ErrHeld) || errors.Is(err, ErrSlotDone) || errors.Is(err, lease.ErrClosed) {
		return
	}
	if admitted := s.admit(key); admitted {
		cmp.Or(s.logger, slog.Default()).Warn("cannot lock the job, so this replica skips the run", "job", key, "error", err)
	}
}

// admit reports whether key may be logged now. If so, it counts key as logged.
func (s *skipLog) admit(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); !now.Before(s.windowEnd) {
		s.windowEnd, s.keys = now.Add(skipLogWindow), nil
	}
	if len(s.keys) == maxKeysPerWindow || slices.Contains(s.keys, key) {
		return false
	}
	s.keys = append(s.keys, key)
	return true
}
