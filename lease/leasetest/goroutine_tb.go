package leasetest

import (
	"runtime"
	"sync/atomic"
	"testing"
)

// goroutineTB is the testing.TB of a case that runs on its own goroutine, where the Fatal and Skip methods of a
// *testing.T must not be called.
type goroutineTB struct {
	testing.TB
	skipped atomic.Bool
}

var _ testing.TB = (*goroutineTB)(nil)

// FailNow implements testing.TB.
func (a *goroutineTB) FailNow() {
	a.Fail()
	runtime.Goexit()
}

// Fatal implements testing.TB.
func (a *goroutineTB) Fatal(args ...any) {
	a.Helper()
	a.Error(args...)
	runtime.Goexit()
}

// Fatalf implements testing.TB.
func (a *goroutineTB) Fatalf(format string, args ...any) {
	a.Helper()
	a.Errorf(format, args...)
	runtime.Goexit()
}

// SkipNow implements testing.TB.
func (a *goroutineTB) SkipNow() {
	a.skipped.Store(true)
	runtime.Goexit()
}

// Skip implements testing.TB.
func (a *goroutineTB) Skip(args ...any) {
	a.Helper()
	a.Log(args...)
	a.SkipNow()
}

// Skipf implements testing.TB.
func (a *goroutineTB) Skipf(format string, args ...any) {
	a.Helper()
	a.Logf(format, args...)
	a.SkipNow()
}

// Skipped implements testing.TB.
func (a *goroutineTB) Skipped() bool { return a.skipped.Load() }
