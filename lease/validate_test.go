package lease

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/raftlease/raftlease/internal/testkit/seed"
)

// faultsOf returns the validation errors in err, each as "field: allowed".
func faultsOf(t testing.TB, err error) []string {
	t.Helper()
	if err == nil {
		return nil
	}
	var bad *InvalidError
	if !errors.As(err, &bad) || !errors.Is(err, ErrInvalid) || len(bad.Faults) == 0 {
		t.Fatalf("%v (%T), want an *InvalidError with faults (G8)", err, err)
	}
	var out []string
	for _, f := range bad.Faults {
		if f.Value == "" {
			t.Errorf("%s: no value", f.Field)
		}
		out = append(out, f.Field+": "+f.Allowed)
	}
	return out
}

func assertFaults(t testing.TB, what string, err error, want ...string) {
	t.Helper()
	if got := faultsOf(t, err); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: faults %q, want %q (G8)", what, got, want)
	}
}

const (
	lengthRule  = "1 to 255 bytes"
	utf8Rule    = "valid UTF-8"
	controlRule = "no control characters"
	spaceRule   = "no leading or trailing space"
)

func TestCheckName(t *testing.T) {
	for name, want := range map[string]string{
		"": lengthRule, strings.Repeat("n", 256): lengthRule, strings.Repeat("é", 128): lengthRule,
		"\xff": utf8Rule, "a\xc3": utf8Rule, "\xed\xa0\x80": utf8Rule, "\xc0\x80": utf8Rule,
		"\x00": controlRule, "a\x00b": controlRule, "a\nb": controlRule, "tab\t": controlRule, "\x7f": controlRule, "a\u0085": controlRule, "\u009f": controlRule,
		" a": spaceRule, "a ": spaceRule, " ": spaceRule, "\u00a0a": spaceRule, "a\u3000": spaceRule, "\u2028a": spaceRule, "a\u2029": spaceRule, "\u205fa": spaceRule,

		"a": "", "a b": "", "a  b": "", strings.Repeat("n", 255): "", strings.Repeat("é", 127): "", "日本語": "", "\U0001f512": "",
		"a\u00a0b": "", "\ufeffa": "", "a\u200b": "", "\ufffd": "", "'; --": "", "%": "", "/": "", "cafe\u0301": "",
	} {
		var faults []string
		if want != "" {
			faults = []string{"name: " + want}
		}
		assertFaults(t, fmt.Sprintf("name %.20q", name), CheckName(name), faults...)
	}
}

// Validation accepts exactly the names that a store can keep, compare and print. It never panics, and treats names
// and owners alike.
func TestCheckName_AnyString(t *testing.T) {
	rapid.Check(seed.Rapid(t), func(t *rapid.T) {
		s := string(rapid.SliceOfN(rapid.Byte(), 0, 300).Draw(t, "bytes"))
		if rapid.Bool().Draw(t, "text") {
			s = rapid.String().Draw(t, "string")
		}
		ok := CheckName(s) == nil
		clean := len(s) > 0 && len(s) <= 255 && utf8.ValidString(s) && strings.TrimSpace(s) == s &&
			!strings.ContainsFunc(s, func(r rune) bool { return r < 0x20 || (r >= 0x7f && r < 0xa0) })
		if ok != clean {
			t.Errorf("%q: valid %v, want %v", s, ok, clean)
		}
		if owner := CheckAcquire("x", s, time.Second, Limits{}) == nil; owner != ok {
			t.Errorf("%q: valid as a name %v, as an owner %v", s, ok, owner)
		}
	})
}

func TestCheckPrefix(t *testing.T) {
	const allowed = "prefix: at most 255 bytes of valid UTF-8"
	for _, good := range []string{"", "a", "a ", " ", strings.Repeat("n", 255), "a\x00"} {
		assertFaults(t, fmt.Sprintf("%q", good), CheckPrefix(good))
	}
	for _, bad := range []string{strings.Repeat("n", 256), "\xff", "é"[:1]} {
		assertFaults(t, fmt.Sprintf("%q", bad), CheckPrefix(bad), allowed)
	}
}

func TestCheckTTL(t *testing.T) {
	narrow := Limits{MinTTL: 50 * time.Millisecond, MaxTTL: time.Minute}
	for _, c := range []struct {
		ttl    time.Duration
		limits Limits
		want   string
	}{
		{time.Second, Limits{}, ""},
		{24 * time.Hour, Limits{}, ""},
		{1500 * time.Millisecond, Limits{}, ""},
		{time.Second - 1, Limits{}, "1s to 24h0m0s"},
		{24*time.Hour + 1, Limits{}, "1s to 24h0m0s"},
		{0, Limits{}, "1s to 24h0m0s"},
		{-time.Second, Limits{}, "1s to 24h0m0s"},
		{1, Limits{}, "1s to 24h0m0s"},
		{math.MaxInt64, Limits{}, "1s to 24h0m0s"},
		{math.MinInt64, Limits{}, "1s to 24h0m0s"},
		{time.Second + 1, Limits{}, "whole milliseconds"},
		{time.Second + 500*time.Microsecond, Limits{}, "whole milliseconds"},
		{50 * time.Millisecond, narrow, ""},
		{time.Minute, narrow, ""},
		{49 * time.Millisecond, narrow, "50ms to 1m0s"},
		{time.Minute + time.Millisecond, narrow, "50ms to 1m0s"},
		{51500 * time.Microsecond, narrow, "whole milliseconds"},
		{time.Hour, Limits{MinTTL: 50 * time.Millisecond}, ""},
		{time.Hour + time.Millisecond, Limits{MaxTTL: time.Hour}, "1s to 1h0m0s"},
	} {
		var faults []string
		if c.want != "" {
			faults = []string{"ttl: " + c.want}
		}
		assertFaults(t, fmt.Sprintf("ttl %v", c.ttl), CheckAcquire("x", "a", c.ttl, c.limits), faults...)
	}
}

func TestCheck_ReportsAllFaultsAtOnce(t *testing.T) {
	const (
		name  = "name: " + lengthRule
		owner = "owner: " + lengthRule
		ttl   = "ttl: 1s to 24h0m0s"
		token = "token: 1 to 2^53-1, as returned by an acquire"
		data  = "data: at most 65536 bytes"
	)
	tooMuch := make([]byte, MaxDataLen+1)
	assertFaults(t, "acquire", CheckAcquire("", "", 0, Limits{}), name, owner, ttl)
	assertFaults(t, "renew", CheckRenew(Grant{}, 0, Limits{}), name, owner, token, ttl)
	assertFaults(t, "grant", CheckGrant(Grant{}), name, owner, token)
	assertFaults(t, "put", CheckPut(Grant{}, tooMuch), name, owner, token, data)

	good := Grant{Name: "x", Owner: "a", Token: 1}
	assertFaults(t, "acquire", CheckAcquire("x", "a", time.Second, Limits{}))
	assertFaults(t, "renew", CheckRenew(good, time.Second, Limits{}))
	assertFaults(t, "grant", CheckGrant(good))
	assertFaults(t, "put", CheckPut(good, tooMuch[1:]))
	assertFaults(t, "put nothing", CheckPut(good, nil))
	for _, valid := range []uint64{1<<53 - 1, 1} {
		assertFaults(t, fmt.Sprint("token ", valid), CheckGrant(Grant{Name: "x", Owner: "a", Token: valid}))
	}
	for _, bad := range []uint64{0, 1 << 53, 1 << 63, math.MaxUint64} {
		assertFaults(t, fmt.Sprint("token ", bad), CheckGrant(Grant{Name: "x", Owner: "a", Token: bad}), token)
	}
}

func TestFaults_ShowTheValue(t *testing.T) {
	var f Faults
	if f.Err() != nil {
		t.Errorf("no faults: %v, want nil", f.Err())
	}
	f.Add("ttl", 1500*time.Microsecond, "whole milliseconds")
	f.Add("name", "a\x00\xff", "valid UTF-8")
	f.Add("name", strings.Repeat("n", 1<<20), "1 to 255 bytes")
	f.Data(make([]byte, MaxDataLen+1))
	for i, want := range []string{`1.5ms`, `"a\x00\xff"`, `"` + strings.Repeat("n", 64) + `"… (1048576 bytes)`, `65537 bytes`} {
		if got := f.Err().(*InvalidError).Faults[i].Value; got != want {
			t.Errorf("value %s, want %s", got, want)
		}
	}
}

func TestLimits_WithDefaults(t *testing.T) {
	if got, want := (Limits{}).WithDefaults(), (Limits{time.Second, 24 * time.Hour}); got != want {
		t.Errorf("%v, want %v", got, want)
	}
	own := Limits{time.Millisecond, time.Minute}
	if got := own.WithDefaults(); got != own {
		t.Errorf("%v, want %v", got, own)
	}
}
