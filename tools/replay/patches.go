package main

import "github.com/raftlease/raftlease/tools/overlay"

// runtimePatches make a program deterministic if it has one processor, no garbage
// collection and no asynchronous preemption. They are written for Go 1.27; the build
// fails if one does not apply.
var runtimePatches = []overlay.Patch{
	// Within a bubble of testing/synctest, select, maps, timers that are due at
	// once and math/rand draw from one sequence, which restarts with every
	// bubble. The runtime's own locks use a separate sequence.
	{File: "runtime/rand.go", Old: "var readRandomFailed bool", New: `var replayState uint64

//go:nosplit
func replays(mp *m) bool { return mp.p != 0 && (mp.curg == nil || mp.curg.bubble != nil) }

//go:nosplit
func unreplayedRandn(n uint32) uint32 { return uint32(cheaprandu64() % uint64(n)) }

var readRandomFailed bool`},
	{File: "runtime/rand.go", Old: "func cheaprand() uint32 {\n\tmp := getg().m\n", New: `func cheaprand() uint32 {
	mp := getg().m
	if replays(mp) {
		replayState += 0xa0761d6478bd642f
		hi, lo := bits.Mul64(replayState, replayState^0xe7037ed1a0b428db)
		return uint32(hi ^ lo)
	}
`},
	{File: "runtime/rand.go", Old: "func rand() uint64 {\n", New: `func rand() uint64 {
	if replays(getg().m) {
		return uint64(cheaprand())<<32 | uint64(cheaprand())
	}
`},
	{File: "runtime/synctest.go", Old: "\tbubble := &synctestBubble{\n", New: "\treplayState = 1\n\tbubble := &synctestBubble{\n"},
	{File: "runtime/mprof.go", Old: "cheaprandn(gTrackingPeriod) == 0", New: "unreplayedRandn(gTrackingPeriod) == 0"},
	{File: "runtime/lock_spinbit.go", Old: "cheaprandn(mutexTailWakePeriod) == 0", New: "unreplayedRandn(mutexTailWakePeriod) == 0"},

	// Fix the seed of all hashes and of the heap's base address.
	{File: "runtime/rand.go", Old: "\tif len(startupRand) >= 16 &&", New: "\tif true {\n\t\tseed[0] = 1\n\t} else if len(startupRand) >= 16 &&"},

	// No goroutine is preempted because real time has passed, and the global run queue
	// gets no periodic priority.
	{File: "runtime/proc.go", Old: "func preemptone(pp *p) bool {\n", New: "func preemptone(pp *p) bool {\n\tif true {\n\t\treturn false\n\t}\n"},
	{File: "runtime/proc.go", Old: "func retake(now int64) uint32 {\n", New: "func retake(now int64) uint32 {\n\tif true {\n\t\treturn 0\n\t}\n"},
	{File: "runtime/proc.go", Old: "pp.schedtick%61 == 0 &&", New: "false &&"},
	// A mutex never enters starvation mode, which depends on real time.
	{File: "runtime/sema.go", Old: "func internal_sync_nanotime() int64 {\n\treturn nanotime()", New: "func internal_sync_nanotime() int64 {\n\treturn 1"},

	// The main goroutine is not locked to a thread at startup. Locking creates a varying
	// number of threads, which shifts heap addresses and so the order of maps with pointer keys.
	{File: "runtime/proc.go", Old: "// to preserve the lock.\n\tlockOSThread()\n", New: "// to preserve the lock.\n"},
	{File: "runtime/proc.go", Old: "needUnlock := true", New: "needUnlock := false"},
	{File: "runtime/proc.go", Old: "\tneedUnlock = false\n\tunlockOSThread()", New: "\tneedUnlock = false"},

	// A runaway allocation crashes with all stacks before it exhausts the machine's memory.
	// A watchdog goroutine could not do this, because it might never be scheduled.
	{File: "runtime/mheap.go", Old: "func (h *mheap) grow(npage uintptr) (uintptr, bool) {\n", New: `func (h *mheap) grow(npage uintptr) (uintptr, bool) {
	if gcController.mappedReady.Load() > 4<<30 {
		throw("the run has taken 4 GiB of memory")
	}
`},

	// Owner names contain the process ID.
	{File: "os/exec.go", Old: "return syscall.Getpid()", New: "return 1"},
}
