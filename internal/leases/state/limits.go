package state

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// These limits are part of the log format, because builds with different limits would disagree about what was granted.
// They are therefore constants of this package, and are at least as permissive as the limits of package lease. No check
// depends on tables that change between Go or Unicode versions.
const (
	maxNameLen = 255       // bytes, for names and owners
	maxDataLen = 64 << 10  // bytes
	maxToken   = 1<<53 - 1 // the largest token that a float64 holds exactly (G2)
	minTTL     = time.Millisecond
	maxTTL     = 10 * 365 * 24 * time.Hour
)

// Fault describes one field that violates the limits.
type Fault struct{ Field, Value, Allowed string }

// Faults lists the validation errors of a command. It is nil for a valid command.
type Faults []Fault

// String implements fmt.Stringer.
func (f Faults) String() string {
	texts := make([]string, len(f))
	for i, one := range f {
		texts[i] = one.Field + " is " + one.Value + ", want " + one.Allowed
	}
	return strings.Join(texts, "; ")
}

func (f *Faults) add(field, value, allowed string) { *f = append(*f, Fault{field, value, allowed}) }

// checkIdentifier checks that s is a name or owner that every version can store and compare. Space characters other
// than U+0020 are left to the callers, because their set depends on the Unicode version.
func (f *Faults) checkIdentifier(field, s string) {
	switch {
	case s == "":
		f.add(field, "empty", "1 to 255 bytes")
	case len(s) > maxNameLen:
		f.add(field, "too long", "1 to 255 bytes")
	case !utf8.ValidString(s):
		f.add(field, strconv.QuoteToASCII(s), "valid UTF-8")
	case strings.ContainsFunc(s, isControl):
		f.add(field, strconv.QuoteToASCII(s), "no control characters")
	case s[0] == ' ' || s[len(s)-1] == ' ':
		f.add(field, strconv.QuoteToASCII(s), "no leading or trailing space")
	}
}

// isControl is equivalent to unicode.IsControl. Unicode guarantees that this set never changes.
func isControl(r rune) bool { return r < 0x20 || (r >= 0x7f && r < 0xa0) }

func (f *Faults) checkTTL(d time.Duration) {
	switch {
	case d < minTTL || d > maxTTL:
		f.add("ttl", d.String(), "1 ms to 10 years")
	case d%time.Millisecond != 0:
		f.add("ttl", d.String(), "whole milliseconds")
	}
}

func (f *Faults) checkToken(t uint64) {
	if t == 0 || t > maxToken {
		f.add("token", strconv.FormatUint(t, 10), "1 to 2^53-1")
	}
}

func (f *Faults) checkData(b []byte) {
	if len(b) > maxDataLen {
		f.add("data", "too long", "at most 65536 bytes")
	}
}
