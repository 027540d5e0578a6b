package lease

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/raftlease/raftlease/internal/testkit/seed"
)

// Retry delays are long enough to limit the load and short enough not to miss a deadline. They have jitter, so that
// holders and waiters do not stay in step.
func TestRetryDelays_AreBoundedAndJittered(t *testing.T) {
	rapid.Check(seed.Rapid(t), func(t *rapid.T) {
		ttl := time.Duration(rapid.Int64Range(int64(minJobTTL), int64(DefaultMax)).Draw(t, "ttl"))
		tries := rapid.IntRange(0, 1<<40).Draw(t, "tries")
		if d := backoff(tries, ttl); d <= 0 || d > ttl/10 || d > 10*time.Second {
			t.Errorf("backoff of %v after %d tries, with a TTL of %v", d, tries, ttl)
		}
		remaining := time.Duration(rapid.Int64Range(-int64(time.Second), int64(DefaultMax)).Draw(t, "remaining"))
		job := Job{TTL: ttl, Poll: time.Duration(rapid.Int64Range(0, int64(time.Hour)).Draw(t, "poll"))}.withDefaults()
		longest := job.Poll
		if d := job.pollDelay(remaining); d < min(remaining, longest) || d < min(ttl/50, longest) || d > longest+longest/4+1 {
			t.Errorf("poll after %v, with %v remaining and a ttl of %v", d, remaining, ttl)
		}
	})
	job := Job{}.withDefaults()
	polls, backoffs := map[time.Duration]bool{}, map[time.Duration]bool{}
	for range 100 {
		polls[job.pollDelay(time.Second)] = true
		backoffs[backoff(3, DefaultTTL)] = true
	}
	if len(polls) < 50 || len(backoffs) < 50 {
		t.Errorf("%d and %d different pauses of 100", len(polls), len(backoffs))
	}
	if job.pollDelay(time.Second) < time.Second {
		t.Error("polls before the holder's grant can have expired")
	}
	for _, c := range []struct{ ttl, poll, want time.Duration }{
		{time.Second, 0, time.Second / 3}, {time.Hour, 0, 5 * time.Second}, {time.Hour, time.Minute, time.Minute},
	} {
		if j := (Job{TTL: c.ttl, Poll: c.poll}).withDefaults(); j.Poll != c.want {
			t.Errorf("Poll %v with a ttl of %v, want %v", j.Poll, c.ttl, c.want)
		}
	}
}
