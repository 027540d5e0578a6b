// Package slotmark has the code for scheduled times (slots) that packages lease and jobs share: the mark that keeps
// a slot from running twice, and the search for the latest slot that is due.
package slotmark

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Mark is the data that lease.Once keeps with a lease: the set of slots that must not run again.
// The set contains every time up to Latest, except those inside a gap.
//
// The latest slot alone would be enough if all clocks were right. A replica whose clock is ahead
// marks a future slot, and the gap below that slot keeps the slots in between available. At-most-once
// execution depends on no clock: a marked slot is never inside a gap, and gaps only shrink or close.
type Mark struct {
	Latest time.Time // zero if no slot was marked
	gaps   []gap     // ordered from least to most recently changed; the last gap ends at the most recently marked slot
}

// gap is an interval, excluding both bounds, in which no slot was marked. The gap before the first slot has a zero
// from.
type gap struct{ from, to time.Time }

const (
	// A mark keeps at most maxGaps gaps. It keeps the recentGaps most recently changed gaps, and the widest of the
	// older gaps.
	maxGaps    = 6
	recentGaps = 4

	// The stored form is markPrefix, followed by Mark.Latest in RFC 3339. The bounds of the gaps are appended to the
	// nine fractional digits of that time. Each bound has 12 digits for the seconds since the year 1, and 9 for the
	// nanoseconds. time.Parse ignores these extra digits. Releases that know only Mark.Latest can therefore still read
	// the data; they would stop their schedule if they found any other text.
	markPrefix  = "raftlease-once/1 "
	markLayout  = "2006-01-02T15:04:05.000000000"
	boundDigits = 12 + 9
)

// ParseMark decodes the data of a lease, and reports whether it is a mark. Empty data is the zero Mark.
func ParseMark(data []byte) (m Mark, ok bool) {
	if len(data) == 0 {
		return Mark{}, true
	}
	text, ok := strings.CutPrefix(string(data), markPrefix)
	latest, err := time.Parse(time.RFC3339Nano, text)
	if !ok || err != nil {
		return Mark{}, false
	}
	m.Latest = latest
	bound := func(digits string) time.Time { // time.Parse has checked that these are digits
		seconds, _ := strconv.ParseInt(digits[:12], 10, 64)
		nanos, _ := strconv.ParseInt(digits[12:boundDigits], 10, 64)
		return time.Unix(seconds+time.Time{}.Unix(), nanos).UTC()
	}
	rest := text[min(len(text), len(markLayout)):]
	m.gaps = slices.Grow(m.gaps, len(rest)/(2*boundDigits))
	for ; len(rest) > 2*boundDigits; rest = rest[2*boundDigits:] {
		m.gaps = append(m.gaps, gap{bound(rest), bound(rest[boundDigits:])})
	}
	return m, true
}

// Encode returns the stored form of m.
func (m Mark) Encode() []byte {
	data := make([]byte, 0, len(markPrefix)+len(markLayout)+len(m.gaps)*2*boundDigits+1)
	data = m.Latest.UTC().AppendFormat(append(data, markPrefix...), markLayout)
	for _, g := range m.gaps {
		for _, t := range []time.Time{g.from, g.to} {
			data = fmt.Appendf(data, "%012d%09d", t.Unix()-time.Time{}.Unix(), t.Nanosecond())
		}
	}
	return append(data, 'Z')
}

// gapContaining returns the index of the gap that contains t, or -1.
func (m Mark) gapContaining(t time.Time) int {
	return slices.IndexFunc(m.gaps, func(g gap) bool { return g.from.Before(t) && t.Before(g.to) })
}

// IsOpen reports whether slot may run. A slot may not run if it is marked, or if a later slot is marked and is not in
// the future.
func (m Mark) IsOpen(slot, now time.Time) bool {
	i := m.gapContaining(slot)
	return slot.After(m.Latest) || (i >= 0 && m.gaps[i].to.After(now))
}

// Before returns the marked slot that precedes t, or the zero time if none is known.
func (m Mark) Before(t time.Time) time.Time {
	if i := m.gapContaining(t); i >= 0 {
		return m.gaps[i].from
	}
	if m.Latest.After(t) {
		return time.Time{}
	}
	return m.Latest
}

// First returns the earliest marked slot, or the zero time if it is no longer known.
func (m Mark) First() time.Time {
	if i := slices.IndexFunc(m.gaps, func(g gap) bool { return g.from.IsZero() }); i >= 0 {
		return m.gaps[i].to
	}
	return time.Time{}
}

// With returns a copy of m in which slot is marked. slot must be open.
func (m Mark) With(slot time.Time) Mark {
	below := gap{m.Before(slot), slot}
	m.gaps = slices.Clone(m.gaps)
	if i := m.gapContaining(slot); i >= 0 {
		above := gap{slot, m.gaps[i].to}
		m.gaps = append(slices.Delete(m.gaps, i, i+1), above)
	} else {
		m.Latest = slot
	}
	m.gaps = append(m.gaps, below)
	for len(m.gaps) > maxGaps {
		narrowest := 0
		for i, g := range m.gaps[:len(m.gaps)-recentGaps] {
			if n := m.gaps[narrowest]; g.to.Sub(g.from) < n.to.Sub(n.from) {
				narrowest = i
			}
		}
		m.gaps = slices.Delete(m.gaps, narrowest, narrowest+1)
	}
	return m
}

// SkipReason returns why a slot that is not open did not run when it was due. It returns nil if m does not show that
// the slot was skipped. That is the normal case, in which another replica has run the slot.
func (m Mark) SkipReason(slot, now time.Time) error {
	if i := m.gapContaining(slot); i >= 0 {
		return fmt.Errorf("slot %s never ran: the later slot %s ran first", FormatSlot(slot), FormatSlot(m.gaps[i].to))
	}
	if n := len(m.gaps); n > 0 && m.gaps[n-1].to.Before(slot) {
		return fmt.Errorf("slot %s ran ahead of its time and does not run again; check the clocks of all replicas", FormatSlot(slot))
	}
	ran := slot.Equal(m.Latest) || slices.ContainsFunc(m.gaps, func(g gap) bool { return g.from.Equal(slot) || g.to.Equal(slot) })
	if !ran && m.Latest.After(now) {
		return fmt.Errorf("slot %s does not run because the future slot %s has run; check the clocks of all replicas, "+
			"and if this replica's clock is correct, clear the lease's data", FormatSlot(slot), FormatSlot(m.Latest))
	}
	return nil
}

// FormatSlot formats a slot for a message.
func FormatSlot(slot time.Time) string { return slot.UTC().Format(time.RFC3339Nano) }
