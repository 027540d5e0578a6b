package prometheus_test

import (
	"bytes"
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	upstream "github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/lease"
)

var (
	seriesPattern       = regexp.MustCompile(`(raftlease_\w+)(?:\{([^}]*)\})?`)
	labelMatcherPattern = regexp.MustCompile(`(\w+)="([^"]*)"`)
)

// Every series that the dashboard and the alerts use exists, with the labels that they select by.
func TestDeploy_NamesSeriesThatExist(t *testing.T) {
	r, jobs := upstream.NewRegistry(), prometheus.NewJobs()
	r.MustRegister(prometheus.New(openNode(t)), jobs)
	events := jobs.Events("x")
	for _, kind := range []lease.HoldEventKind{lease.HoldAcquired, lease.HoldRenewed, lease.HoldJeopardy, lease.HoldLost} {
		events(lease.HoldEvent{Kind: kind})
	}
	r.MustRegister(prometheus.NewJobStatus(storeWithFailedJob(t, jobs), ""))
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(&text, f); err != nil {
			t.Fatal(err)
		}
	}
	exists := func(name, labels string) bool {
	next:
		for line := range strings.Lines(text.String()) {
			if !strings.HasPrefix(line, name+"{") && !strings.HasPrefix(line, name+" ") {
				continue
			}
			for _, m := range labelMatcherPattern.FindAllStringSubmatch(labels, -1) {
				if !strings.Contains(line, m[0]) {
					continue next
				}
			}
			return true
		}
		return false
	}
	if exists("raftlease_write_seconds_bucket", `le="0.3"`) {
		t.Error("exists finds a label that no series has")
	}
	for _, file := range []string{"alerts.yaml", "dashboard.json"} {
		source, err := os.ReadFile("../../deploy/monitoring/" + file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(file, ".json") {
			if !json.Valid(source) {
				t.Errorf("%s is not JSON", file)
			}
			source = bytes.ReplaceAll(source, []byte(`\"`), []byte(`"`))
		}
		found := seriesPattern.FindAllStringSubmatch(string(source), -1)
		if len(found) < 8 {
			t.Errorf("%s names %d series", file, len(found))
		}
		for _, m := range found {
			if !exists(m[1], m[2]) {
				t.Errorf("%s asks for %s, which does not exist", file, m[0])
			}
		}
	}
}
