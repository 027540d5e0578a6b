package main

import "github.com/raftlease/raftlease/tools/overlay"

// patches take chance out of a program that has one processor, no garbage
// collection and no asynchronous preemption. They are made for Go 1.26; where
// one does not fit any more the tool says so.
var patches = []overlay.Patch{
	// Within a bubble of testing/synctest, select, maps, timers that are due at
	// once and math/rand draw from one sequence, which begins anew with every
	// bubble. What the runtime draws for its own locks stays apart from it.
	{File: "runtime/rand.go", Old: "var readRandomFailed bool", New: `var replayState uint64

//go:nosplit
func replays(mp *m) bool { return mp.p != 0 && (mp.curg == nil || mp.curg.bubble != nil) }

//go:nosplit
func unreplayedRandn(n uint32) uint32 {
	mp := getg().m
	mp.cheaprand += 0xa0761d6478bd642f
	hi, lo := math.Mul64(mp.cheaprand, mp.cheaprand^0xe7037ed1a0b428db)
	return uint32((uint64(uint32(hi^lo)) * uint64(n)) >> 32)
}

var readRandomFailed bool`},
	{File: "runtime/rand.go", Old: "func cheaprand() uint32 {\n\tmp := getg().m\n", New: `func cheaprand() uint32 {
	mp := getg().m
	if replays(mp) {
		replayState += 0xa0761d6478bd642f
		hi, lo := math.Mul64(replayState, replayState^0xe7037ed1a0b428db)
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
	{File: "runtime/lock_spinbit.go", Old: "cheaprandn(rate32) == 0", New: "unreplayedRandn(rate32) == 0"},
	{File: "runtime/lock_spinbit.go", Old: "cheaprandn(mutexTailWakePeriod) == 0", New: "unreplayedRandn(mutexTailWakePeriod) == 0"},

	// The seed of all hashes, and of where the heap lies.
	{File: "runtime/rand.go", Old: "\tif len(startupRand) >= 16 &&", New: "\tif true {\n\t\tseed[0] = 1\n\t} else if len(startupRand) >= 16 &&"},

	// Nobody is interrupted because real time has passed, and the queue of those
	// that were is not looked at out of turn.
	{File: "runtime/proc.go", Old: "func preemptone(pp *p) bool {\n", New: "func preemptone(pp *p) bool {\n\tif true {\n\t\treturn false\n\t}\n"},
	{File: "runtime/proc.go", Old: "func retake(now int64) uint32 {\n", New: "func retake(now int64) uint32 {\n\tif true {\n\t\treturn 0\n\t}\n"},
	{File: "runtime/proc.go", Old: "pp.schedtick%61 == 0 &&", New: "false &&"},
	// A mutex is not handed to whoever waits for it longer than a millisecond.
	{File: "runtime/sema.go", Old: "func internal_sync_nanotime() int64 {\n\treturn nanotime()", New: "func internal_sync_nanotime() int64 {\n\treturn 1"},

	// The main goroutine has no thread of its own during the start, since how many
	// threads that takes is a race, and each moves what lies behind it on the heap:
	// maps by pointers would be in another order.
	{File: "runtime/proc.go", Old: "// to preserve the lock.\n\tlockOSThread()\n", New: "// to preserve the lock.\n"},
	{File: "runtime/proc.go", Old: "needUnlock := true", New: "needUnlock := false"},
	{File: "runtime/proc.go", Old: "\tneedUnlock = false\n\tunlockOSThread()", New: "\tneedUnlock = false"},

	// A loop that keeps what it allocates ends with all stacks, before it has taken the machine.
	// No goroutine could see to that: it might never run.
	{File: "runtime/mheap.go", Old: "func (h *mheap) grow(npage uintptr) (uintptr, bool) {\n", New: `func (h *mheap) grow(npage uintptr) (uintptr, bool) {
	if gcController.mappedReady.Load() > 4<<30 {
		throw("the run has taken 4 GiB of memory")
	}
`},

	// The process is part of an owner's name.
	{File: "os/exec.go", Old: "return syscall.Getpid()", New: "return 1"},
}
