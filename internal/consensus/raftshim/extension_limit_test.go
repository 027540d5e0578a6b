package raftshim

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestExtensionLimit_Adjust(t *testing.T) {
	// An extension may add 250 ms, in which the narrowest link carries 16 KiB.
	const ms, timeout = time.Millisecond, 750 * time.Millisecond
	// accepted returns the outcome of an append with this many entries of 1 KiB. raft's own append has 16.
	accepted := func(kib int, took time.Duration) appendOutcome {
		return appendOutcome{slices.Repeat([]*raft.Log{{Data: make([]byte, 1<<10-entryOverhead)}}, kib), took, true, nil}
	}
	failed := func(kib int) appendOutcome {
		return appendOutcome{entries: accepted(kib, 0).entries, err: errors.New("timeout")}
	}
	own, first := accepted(16, 600*ms), accepted(16+16, 600*ms)
	for name, c := range map[string]struct {
		outcomes []appendOutcome
		wantKiB  int
	}{
		"a short append allows the first extension": {[]appendOutcome{accepted(1, 700*ms)}, 16},
		"an empty one does not":                     {[]appendOutcome{accepted(0, ms)}, 0},
		"distance alone does not limit the growth":  {[]appendOutcome{own, first}, 64},
		"growth ends at 1 MiB":                      {[]appendOutcome{own, accepted(512, 600*ms)}, 1024},
		"the next one should add 250 ms":            {[]appendOutcome{own, accepted(16+100, 725*ms)}, 200},
		"a slow one shrinks":                        {[]appendOutcome{accepted(16, 100*ms), accepted(16+100, 1100*ms)}, 25},
		"a few round trips more only halve it":      {[]appendOutcome{own, accepted(16+100, 1600*ms)}, 50},
		"a stall does not raise the limit for good": {[]appendOutcome{accepted(16, 5000*ms), first, accepted(16+64, 1100*ms)}, 32},
		"a longer round trip is measured again":     {[]appendOutcome{accepted(16, ms), first}, 0},
		"and then limits nothing":                   {[]appendOutcome{accepted(16, ms), first, own, first}, 64},
		"a rejection starts again":                  {[]appendOutcome{own, {entries: first.entries}}, 0},
		"one failure is an outage":                  {[]appendOutcome{own, failed(32), failed(16), own}, 16},
		"two failures pause":                        {[]appendOutcome{own, failed(32), own, failed(32), own}, 0},
		"also if shorter extensions pass":           {[]appendOutcome{own, failed(80), own, first, failed(80), own}, 0},
		"but not if the follower has caught up":     {[]appendOutcome{own, failed(80), own, accepted(20, 600*ms), failed(32), own}, 16},
	} {
		var limit extensionLimit
		for _, o := range c.outcomes {
			limit.adjust(o, timeout)
		}
		if got := limit.allowedBytes(); got != c.wantKiB<<10 {
			t.Errorf("%s: got %d bytes (%+v), want %d KiB", name, got, limit, c.wantKiB)
		}
	}
}
