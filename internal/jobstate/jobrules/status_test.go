package jobrules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
	"github.com/raftlease/raftlease/lease"
)

func preciseTime(hour int) time.Time { return clock(hour, 4).Add(5006 * time.Millisecond) }

// leasesOfManyJobs returns the leases of 5,000 cron jobs with full histories.
func leasesOfManyJobs(t testing.TB) (leases []lease.Record) {
	mark := strings.Repeat("0", 300)
	r := jobrecord.Record{Kind: jobstatus.KindCron, TTLMillis: 15000, Schedule: "30 2 * * *", Zone: "Europe/Berlin", Next: preciseTime(5), Times: mark}
	r.DefinedAs = r.Definition()
	for range jobrecord.MaxRecent {
		r.Add(jobrecord.Result{
			Outcome: jobstatus.OutcomeSucceeded, ScheduledAt: preciseTime(1), Attempt: 1, Replica: "billing-7d9f8c6b5d-x2x4z", Token: 1e12, Started: preciseTime(1), Ended: preciseTime(2),
		})
	}
	data, err := r.Encode(nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 5000 {
		name := fmt.Sprintf("report/%04d", i)
		leases = append(leases, lease.Record{Name: name, Data: []byte(mark)}, lease.Record{Name: name + jobrecord.Suffix, Data: data})
	}
	return leases
}

func TestRecord_5000JobsFitTheDefaultQuota(t *testing.T) {
	size := 0
	for _, l := range leasesOfManyJobs(t) {
		size += len(l.Data)
	}
	if size > 16<<20 {
		t.Errorf("%d bytes, want at most 16 MiB", size)
	}
}

func BenchmarkStatuses_5000Jobs(b *testing.B) {
	leases := leasesOfManyJobs(b)
	for b.Loop() {
		if n := len(Statuses(leases, preciseTime(3))); n != 5000 {
			b.Fatalf("%d jobs", n)
		}
	}
}
