package raftshim

import (
	"time"

	"github.com/hashicorp/raft"
)

// Extending an append saves round trips and writes, but has two costs. On a narrow link, heartbeats and calls queue behind
// the append, so the extension may prolong it only by a fraction of the silence timeout. And an append that fails achieves
// nothing, so extensions start small again after a failure or a rejection, and pause if they keep failing.
const (
	// delaysPerTimeout is the silence timeout divided by the delay that an extension may add. Heartbeats are a third of
	// that timeout apart, so another third remains as a margin.
	delaysPerTimeout = 3
	// minBandwidth is that of the narrowest supported link, in bytes per second. The first extension is safe on it.
	minBandwidth = 64 << 10
	// maxExtensionGrowth is the factor by which extensions grow, because a link may let a short burst through.
	maxExtensionGrowth = 4
	// maxWindowRoundTrips is how many round trips TCP may need to open its window for that growth, or after a lost packet.
	// Such a delay is no queue, and the window stays small unless the appends keep filling it. So it only halves the limit.
	maxWindowRoundTrips = 3
	// extensionPause is how long no append is extended after two extended ones have failed in one catch-up.
	extensionPause = 30 * time.Second
)

// extensionLimit decides how many bytes may be added to the next full append to one follower. The zero value allows none.
type extensionLimit struct {
	bytes int
	// baseDuration is how long the follower takes for an append of raft's own size: its round trip, write and transfer.
	baseDuration time.Duration
	failed       bool // an extended append has failed, and the follower has not caught up since
	pausedUntil  time.Time
}

// appendOutcome describes one attempt to send an append.
type appendOutcome struct {
	entries  []*raft.Log
	took     time.Duration
	accepted bool
	err      error
}

func (x *extensionLimit) allowedBytes() int {
	if time.Now().Before(x.pausedUntil) {
		return 0
	}
	return x.bytes
}

// adjust sets the limit for the next append from the outcome of the latest one.
func (x *extensionLimit) adjust(o appendOutcome, silenceTimeout time.Duration) {
	added := appendSize(o.entries[min(len(o.entries), maxAppendEntries):])
	if o.err != nil && added > 0 {
		// A short append has succeeded since the last failure, so the cause is probably not an outage but the size.
		if x.failed {
			x.pausedUntil = time.Now().Add(extensionPause)
		}
		x.failed = true
	}
	if o.err != nil || !o.accepted {
		x.bytes = 0
		return
	}
	if len(o.entries) == 0 { // it has needed no write, so its duration says nothing
		return
	}
	if caughtUp := len(o.entries) < maxAppendEntries || (added > 0 && added < x.bytes); caughtUp {
		x.failed = false
	}

	maxDelay := silenceTimeout / delaysPerTimeout
	first := int(min(minBandwidth*maxDelay.Seconds(), maxAppendBytes))
	if added == 0 {
		x.bytes, x.baseDuration = max(x.bytes, first), o.took
		return
	}
	x.baseDuration = min(x.baseDuration, o.took)
	delay := o.took - x.baseDuration
	growth := float64(maxDelay) / float64(max(delay, maxDelay/maxExtensionGrowth))
	if delay <= maxWindowRoundTrips*x.baseDuration {
		growth = max(growth, 0.5)
	}
	x.bytes = min(int(growth*float64(added)), maxAppendBytes)
	switch {
	case delay <= maxDelay:
		x.bytes = max(x.bytes, first)
	case x.bytes < first:
		x.bytes = 0 // the round trip or the write may have become longer, so measure baseDuration again
	}
}
