package load

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// slowHolder takes 10 ms per name: 5 to acquire, 1 for each renewal and 2 to release.
type slowHolder struct {
	names      []string
	holdsLease bool
	renewErr   error
}

func (s *slowHolder) Acquire(ctx context.Context, name string) error {
	s.names, s.holdsLease = append(s.names, name), true
	time.Sleep(5 * time.Millisecond)
	return ctx.Err()
}

func (s *slowHolder) Renew(ctx context.Context) error {
	time.Sleep(time.Millisecond)
	return errors.Join(s.renewErr, ctx.Err())
}

func (s *slowHolder) Release(ctx context.Context) error {
	time.Sleep(2 * time.Millisecond)
	s.holdsLease = ctx.Err() != nil
	return ctx.Err()
}

var testConfig = Config{Prefix: "n", Names: 5, Duration: 600 * time.Millisecond, Timeout: time.Second}

func withinOnePercent(got, want Milliseconds) bool { return math.Abs(float64(got/want-1)) < 0.01 }

func TestRun_Measures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c, reports := &slowHolder{}, &slowHolder{}, testConfig, 0
		c.Progress = func(Result) { reports++ }
		r, err := Run(t.Context(), c, []Holder{a, b})
		if err != nil || r.Acquire.Calls != 120 || r.Renew.Calls != 360 || r.PerSecond != 1000 || reports != 2 {
			t.Errorf("%+v, %v, %d reports; want 120 names, 1000 calls a second, 2 reports", r, err, reports)
		}
		if !withinOnePercent(r.Acquire.P50, 5) || !withinOnePercent(r.Renew.P50, 1) || !withinOnePercent(r.Release.P50, 2) {
			t.Errorf("%+v, want 5, 1 and 2 ms", r)
		}
		got, want := slices.Concat(a.names[:4], b.names[:3]), []string{"n0", "n2", "n4", "n0", "n1", "n3", "n1"}
		if !slices.Equal(got, want) {
			t.Errorf("names %v, want %v", got, want)
		}
	})
}

func TestRun_ReleasesWhenItEndsEarly(t *testing.T) {
	cause := errors.New("enough")
	for name, c := range map[string]struct {
		after   time.Duration
		renewal error
	}{
		"the context ends during an acquire": {after: time.Millisecond},
		"a renewal returns an error":         {after: time.Hour, renewal: cause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeoutCause(t.Context(), c.after, cause)
				defer cancel()
				a, b := &slowHolder{renewErr: c.renewal}, &slowHolder{}
				r, err := Run(ctx, testConfig, []Holder{a, b})
				if !errors.Is(err, cause) || a.holdsLease || b.holdsLease || r.Acquire.Calls != 2 {
					t.Errorf("%v, holders %+v and %+v; want the cause, and one released name each", err, a, b)
				}
			})
		})
	}
}

func TestHistogram_IsWithinOnePercent(t *testing.T) {
	for unit := time.Nanosecond; unit < time.Hour; unit *= 3 {
		var h histogram
		for i := range time.Duration(100) {
			h.add((i + 1) * unit)
		}
		if got, u := h.latency(), InMilliseconds(unit); !withinOnePercent(got.P50, 50*u) || !withinOnePercent(got.P99, 99*u) || !withinOnePercent(got.Max, 100*u) {
			t.Errorf("1 to 100 times %v: %+v", unit, got)
		}
	}
}
