//go:build !race

package prometheus_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	upstream "github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

const (
	// An instance is scraped at every third step. As in Prometheus, the instances' scrapes and the evaluations of the
	// rules are not aligned.
	step               = 5 * time.Second
	stepsPerScrape     = 3
	evaluationInterval = 17 * time.Second
)

// recording holds the samples that Prometheus would have scraped from the instances of one service. Its time starts at 0,
// as in promtool. It is safe for concurrent use.
type recording struct {
	t         *testing.T
	ruleFiles []string
	usedNames map[string]bool // the metrics that the rules use
	began     time.Time
	// ignoreUntil is the time before which checkAlerts disregards alerts.
	ignoreUntil time.Duration

	mu        sync.Mutex
	instances int
	series    map[string][]string // by name and labels, the value at each step in promtool's syntax
}

func newRecording(t *testing.T) *recording {
	r := &recording{t: t, usedNames: map[string]bool{}, began: time.Now(), series: map[string][]string{}}
	for _, file := range []string{"alerts.yaml", "jobs.yaml"} {
		path, err := filepath.Abs(monitoringDir + file)
		if err != nil {
			t.Fatal(err)
		}
		rules, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		r.ruleFiles = append(r.ruleFiles, path)
		for _, m := range seriesPattern.FindAllSubmatch(rules, -1) {
			r.usedNames[string(m[1])] = true
		}
	}
	return r
}

// scrape records the metrics of an instance until stop is called. Its series are stale from the next scrape on.
func (r *recording) scrape(instance string, from upstream.Gatherer) (stop func()) {
	r.mu.Lock()
	r.instances++
	at := int(time.Since(r.began)/step) + 1 + r.instances%stepsPerScrape
	r.mu.Unlock()
	stopped := make(chan struct{})
	var scraping sync.WaitGroup
	scraping.Go(func() {
		var previous, current map[string]string
		for ; ; at += stepsPerScrape {
			select {
			case <-time.After(time.Until(r.began.Add(time.Duration(at) * step))):
				previous, current = current, r.gather(instance, from)
				r.store(at, previous, current)
			case <-stopped:
				r.store(at, current, nil)
				return
			}
		}
	})
	return sync.OnceFunc(func() {
		close(stopped)
		scraping.Wait()
	})
}

// gather returns the values of the series that the rules use, with the labels that Prometheus adds.
func (r *recording) gather(instance string, from upstream.Gatherer) map[string]string {
	families, err := from.Gather()
	if err != nil {
		r.t.Error(err)
	}
	samples, err := expfmt.ExtractSamples(&expfmt.DecodeOptions{}, families...)
	if err != nil {
		r.t.Error(err)
	}
	values := map[string]string{}
	for _, s := range samples {
		name, value := string(s.Metric["__name__"]), float64(s.Value)
		if !r.usedNames[name] {
			continue
		}
		if strings.HasSuffix(name, "_timestamp_seconds") && value != 0 {
			value -= float64(r.began.Unix())
		}
		s.Metric["job"], s.Metric["instance"] = "orders", model.LabelValue(instance)
		values[s.Metric.String()] = strconv.FormatFloat(value, 'f', -1, 64)
	}
	return values
}

// store records the current values at a step, and marks the previous series that have disappeared as stale.
func (r *recording) store(at int, previous, current map[string]string) {
	values := map[string]string{}
	for name := range previous {
		values[name] = "stale"
	}
	maps.Copy(values, current)
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, value := range values {
		for len(r.series[name]) <= at {
			r.series[name] = append(r.series[name], "_")
		}
		r.series[name][at] = value
	}
}

// checkAlerts evaluates the shipped rules up to the time end, and checks that exactly the alerts in want have fired.
func (r *recording) checkAlerts(t *testing.T, promtool string, end time.Duration, want []string) {
	t.Helper()
	fired := map[string]float64{}
	for _, name := range want {
		fired[fmt.Sprintf(`{alertname="Raftlease%s"}`, name)] = 1
	}
	query := `group by (alertname) (last_over_time(ALERTS{alertstate="firing"}[` + seconds(end-r.ignoreUntil) + `]))`
	r.checkQuery(t, promtool, end, query, fired)
}

func seconds(d time.Duration) string { return fmt.Sprintf("%ds", d/time.Second) }

// checkQuery checks the result of a query at the time end. want has the value for each set of labels.
func (r *recording) checkQuery(t *testing.T, promtool string, end time.Duration, query string, want map[string]float64) {
	t.Helper()
	type object = map[string]any
	var input, samples []object
	for _, name := range slices.Sorted(maps.Keys(r.series)) {
		input = append(input, object{"series": name, "values": strings.Join(r.series[name], " ")})
	}
	if len(input) == 0 {
		t.Fatal("no series was recorded")
	}
	for labels, value := range want {
		samples = append(samples, object{"labels": labels, "value": value})
	}
	text, err := json.Marshal(object{ // JSON is YAML
		"rule_files": r.ruleFiles, "evaluation_interval": seconds(evaluationInterval),
		"tests": []object{{"interval": seconds(step), "input_series": input, "promql_expr_test": []object{{
			"expr": query, "eval_time": seconds(end), "exp_samples": samples,
		}}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "recorded.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
