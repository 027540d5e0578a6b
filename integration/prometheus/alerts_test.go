package prometheus_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	upstream "github.com/prometheus/client_golang/prometheus"

	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/lease"
)

const monitoringDir = "../../deploy/monitoring/"

// findProgram returns the path of a program, or skips the test.
func findProgram(t *testing.T, name string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: runs " + name)
	}
	path, err := exec.LookPath(name)
	if err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal(name + " is missing: .ci/setup installs it")
		}
		t.Skip(name + " is missing")
	}
	return path
}

func TestAlerts_PassTheirRuleTests(t *testing.T) {
	if out, err := exec.Command(findProgram(t, "promtool"), "test", "rules", monitoringDir+"alerts_test.yaml", monitoringDir+"jobs_test.yaml").CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestAlerts_EachRuleHasATest(t *testing.T) {
	checkEachRuleHasATest(t, "alerts")
	checkEachRuleHasATest(t, "jobs")
}

func checkEachRuleHasATest(t *testing.T, file string) {
	rules, err := os.ReadFile(monitoringDir + file + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	tests, err := os.ReadFile(monitoringDir + file + "_test.yaml")
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`alert: (\w+)`).FindAllSubmatch(rules, -1)
	if len(names) == 0 {
		t.Fatal("no rule found")
	}
	for _, name := range names {
		if !strings.Contains(string(tests), `alertname="`+string(name[1])+`"`) {
			t.Errorf("%s_test.yaml has no case in which %s fires", file, name[1])
		}
	}
}

// The alerting rules use PromQL's increase function, which sees the first event only if the counter was exported as 0
// before.
func TestJobs_AlertingCountersStartAtZero(t *testing.T) {
	registry, jobs := upstream.NewRegistry(), prometheus.NewJobs()
	registry.MustRegister(jobs)
	events := jobs.Events("x")
	gather := func() map[string]float64 {
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		values := map[string]float64{}
		for _, f := range families {
			for _, m := range f.Metric {
				key := f.GetName()
				for _, l := range m.Label {
					key += " " + l.GetValue()
				}
				values[key] = m.GetCounter().GetValue()
			}
		}
		return values
	}
	before := gather()
	for key, e := range map[string]lease.HoldEvent{
		"raftlease_job_failures_total x":           {Kind: lease.HoldFailed},
		"raftlease_job_events_total skipped x":     {Kind: lease.HoldSkipped},
		"raftlease_job_events_total interrupted x": {Kind: lease.HoldInterrupted},
		"raftlease_job_losses_total x expired":     {Kind: lease.HoldLost, Err: &lease.LostError{Reason: lease.ReasonExpired}},
	} {
		events(e)
		if first, ok := before[key]; !ok || first != 0 || gather()[key] != 1 {
			t.Errorf("%s: exported %v before the event, %v after it", key, ok, gather()[key])
		}
	}
}
