package fullsize

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"
)

// ledger counts the invoices that the replicas have sent. It is safe for concurrent use.
type ledger struct {
	night time.Duration

	mu   sync.Mutex
	sent []map[int64][2]int // by tenant and scheduled time, how often each of the two invoices was sent
}

func newLedger(tenants int, night time.Duration) *ledger {
	l := &ledger{night: night}
	for range tenants {
		l.sent = append(l.sent, map[int64][2]int{})
	}
	return l
}

func (l *ledger) add(i invoice) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := l.sent[i.Tenant][i.ScheduledAt]
	counts[i.Number]++
	l.sent[i.Tenant][i.ScheduledAt] = counts
}

// all reports whether ok is true of every tenant, given its numbers of complete and of half-sent nights.
func (l *ledger) all(ok func(tenant, complete, half int) bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for tenant, nights := range l.sent {
		complete := 0
		for _, counts := range nights {
			complete += min(counts[1], 1)
		}
		if !ok(tenant, complete, len(nights)-complete) {
			return false
		}
	}
	return true
}

// audit describes the invoices that are missing between a tenant's first night and through, and all that were repeated.
func (l *ledger) audit(through time.Time) (missing, repeated []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for tenant, nights := range l.sent {
		describe := func(at int64) string {
			return fmt.Sprintf("%s at %s: sent %v times", jobName(tenant), time.Unix(at, 0).UTC().Format(time.TimeOnly), nights[at])
		}
		first := slices.Min(slices.AppendSeq([]int64{through.Unix()}, maps.Keys(nights)))
		for at := first; at <= through.Unix(); at += int64(l.night.Seconds()) {
			if min(nights[at][0], nights[at][1]) == 0 {
				missing = append(missing, describe(at))
			}
		}
		for at, counts := range nights {
			if max(counts[0], counts[1]) > 1 {
				repeated = append(repeated, describe(at))
			}
		}
	}
	return missing, repeated
}

func TestLedger_Audit(t *testing.T) {
	for name, c := range map[string]struct {
		sent              []invoice
		missing, repeated int
	}{
		"complete":        {sent: []invoice{{0, 20, 0}, {0, 20, 1}, {0, 30, 0}, {0, 30, 1}}},
		"nothing":         {missing: 1},
		"half a night":    {sent: []invoice{{0, 30, 0}}, missing: 1},
		"a gap":           {sent: []invoice{{0, 10, 0}, {0, 10, 1}, {0, 30, 0}, {0, 30, 1}}, missing: 1},
		"a later repeat":  {sent: []invoice{{0, 30, 0}, {0, 30, 1}, {0, 40, 0}, {0, 40, 0}}, repeated: 1},
		"the latest lost": {sent: []invoice{{0, 20, 0}, {0, 20, 1}}, missing: 1},
	} {
		l := newLedger(1, 10*time.Second)
		for _, i := range c.sent {
			l.add(i)
		}
		if missing, repeated := l.audit(time.Unix(30, 0)); len(missing) != c.missing || len(repeated) != c.repeated {
			t.Errorf("%s: missing %q and repeated %q, want %d and %d", name, missing, repeated, c.missing, c.repeated)
		}
	}
}
