package bulkrepair

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
)

var tenantCount = flag.Int("bulkrepair.tenants", 0, "number of tenants, such as 1000; 0 skips the test, which takes about two minutes for each store")

// All tenants fail half-way through three scheduled times, and the service misses a fourth. After one command, every
// invoice is sent exactly once, and no job has a problem that would keep an alert firing.
func TestRepair_SendsEveryInvoiceOnce(t *testing.T) {
	if *tenantCount == 0 {
		t.Skip("slow: runs only with -bulkrepair.tenants; see .ci/run rehearsals")
	}
	rig.OnBothStores(t, rehearse)
}

func rehearse(t *testing.T, s *rig.Service) {
	tenants := *tenantCount
	// A cron expression can have four times at uneven distances only within one minute. The long gap lets the first three fail.
	first := time.Now().Add(75 * time.Second).Truncate(time.Minute)
	fourth := first.Add(55 * time.Second)
	schedule := "0,2,4,55 " + first.UTC().Format("4 15") + " * * *"
	var sent rig.Ledger
	record := process.DecodeJSON(sent.Add)

	s.Deploy(replica{Tenants: tenants, Schedule: schedule, ProviderDown: true}, record, 0, 1, 2)
	time.Sleep(time.Until(first))
	s.Await("three failures", "invoices/", tenants, func(job jobs.Status) bool { return job.Counts.Failed >= 3 })
	s.StopAll()
	if time.Now().After(fourth) {
		t.Fatal("the machine is too slow: the service did not stop before the fourth time")
	}
	time.Sleep(time.Until(fourth.Add(time.Second)))
	s.Deploy(replica{Tenants: tenants, Schedule: schedule}, record, 0, 1, 2)
	s.Await("the missed time", "invoices/", tenants, func(job jobs.Status) bool { return job.Counts.Succeeded == 1 })

	if n := len(s.List("invoices/", "--state", "unfinished")); n != tenants {
		t.Fatalf("%d jobs have the problem unfinished, want %d", n, tenants)
	}
	repair := []string{"rerun", "--prefix", "invoices/", "--unfinished"}
	scope := fmt.Sprintf("%d unfinished times in %d of %[2]d", 3*tenants, tenants)
	s.Jobs(scope, append(repair, "--dry-run")...)
	began := time.Now()
	s.Jobs(scope, repair...)
	took := time.Since(began)
	s.Jobs("", repair...) // while the reruns are in progress, as after an interruption
	s.Await("the reruns", "invoices/", tenants, func(job jobs.Status) bool { return job.State == "idle" && len(job.Problems)+len(job.Unfinished) == 0 })
	t.Logf("the command took %v, and all problems had ended after %v", took, time.Since(began))
	s.Jobs("Nothing was changed", repair...)
	s.StopAll()

	for i := range tenants {
		if got, want := len(sent.Items(jobName(i))), 4*invoicesPerTime; got != want {
			t.Fatalf("%s has sent %d different invoices, want %d", jobName(i), got, want)
		}
	}
	if repeated := sent.Repeated(); len(repeated) > 0 {
		t.Errorf("%d invoices were repeated, such as %+v", len(repeated), repeated[0])
	}
}
