package jobs_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/jobs"
)

func httpGet(h http.Handler, path string) string {
	res := httptest.NewRecorder()
	h.ServeHTTP(res, httptest.NewRequest("GET", path, nil))
	return res.Body.String()
}

// compareViews checks the commands, the page's data and the metrics against want, and returns the jobs.
func compareViews(t *testing.T, h http.Handler, step int, want map[string]jobStep) (all []jobs.Status) {
	t.Helper()
	command := func(args ...string) string { return clitest.Run(t, nil, args...).Want(t, cli.ExitOK).Out }
	var page struct {
		Jobs     []jobs.Status
		Troubled int
	}
	if err := json.Unmarshal([]byte(httpGet(h, "/jobs")), &page); err != nil || len(page.Jobs) != len(want) {
		t.Fatalf("the page has %d jobs: %v", len(page.Jobs), err)
	}
	list, top, metrics, troubled := clitest.Run(t, nil, "jobs").Want(t, cli.ExitOK), command("top"), httpGet(h, "/metrics"), 0
	for _, job := range page.Jobs {
		name, w := job.Name, want[job.Name]
		check := func(view, text, pattern string, present bool) {
			t.Helper()
			if regexp.MustCompile("(?m)"+pattern).MatchString(text) != present {
				t.Errorf("step %d, %s: %s matches %q: %t, want %t\n%s", step, name, view, pattern, !present, present, text)
			}
		}
		show, why := command("jobs", "show", name), command("why", name)
		own := strings.Join(regexp.MustCompile(`(?m)^raftlease_job_.*name="`+name+`".*$`).FindAllString(metrics, -1), "\n")
		check("the page", job.State+"/"+strings.Join(job.Problems, ","), "^"+w.state+"/"+w.problem+"$", true)
		label := w.state
		if w.problem != "" && w.problem != w.state && w.problem != "conflict" {
			label += ", " + w.problem
		}
		if w.state == "running" && w.problem == "overdue" {
			label += ", blocks later times"
		}
		listed := label
		if job.RecentUnfinished > 0 && w.problem != "unfinished" {
			listed += fmt.Sprintf(", %d unfinished", job.RecentUnfinished)
		}
		check("jobs", list.Out, "^"+name+" +"+listed+" ", true)
		check("jobs show", show, "^State: +"+label+"$", true)
		check("why", why, "in the state "+w.state+":", true)
		check("top", top, "^"+name+" +"+listed+`\b`, true)
		check("the metrics", own, `^raftlease_job_state.*state="`+w.state+`"} 1`, true)
		check("the metrics", own, `^raftlease_job_problem.*problem="`+cmp.Or(w.problem, ".*")+`"} 1`, w.problem != "")
		if w.problem != "" {
			troubled++
		}
		check("why", why, "not recovered from a failure", w.problem == "failed" && w.state != "failed")
		conflict := w.problem == "conflict"
		check("jobs", list.Err, `"`+name+`" conflict`, conflict)
		check("jobs show", show, "^Conflict:", conflict)
		check("why", why, "conflict", conflict)
		check("top", top, "^"+name+" .*conflict", conflict)

		i := slices.IndexFunc(job.Recent, func(r jobs.Result) bool { return r.Outcome != "skipped" })
		if w.outcome == "" || i < 0 {
			check("the page", fmt.Sprint(i >= 0), "true", w.outcome != "")
			continue
		}
		check("the page", job.Recent[i].Outcome, "^"+w.outcome+"$", true)
		check("why", why, "The last run, by [^ ]+, (was )?"+w.outcome, true)
		_, runs, _ := strings.Cut(show, "\nRUN")
		rows := strings.Split(strings.TrimSpace(runs), "\n")
		check("jobs show", rows[len(rows)-len(job.Recent)+i], " "+w.outcome+" ", true)
		history := command("history", name)
		for _, r := range job.Recent {
			if r.Outcome != "skipped" {
				check("history", history, fmt.Sprintf(" %d .* %s$", r.Token, r.Outcome), true)
			}
		}
		// If top lists a grant as ended, it uses the same word.
		for line := range strings.Lines(top) {
			if strings.HasSuffix(line, fmt.Sprintf(" %d\n", job.Recent[i].Token)) {
				check("top", line, "^"+w.outcome+" ", true)
			}
		}
		// A crash counts once a replica has recorded it.
		check("the metrics", own, `^raftlease_job_runs_total.*outcome="`+w.outcome+`"} [1-9]`, w.outcome != "crashed")
	}
	if page.Troubled != troubled {
		t.Errorf("step %d: the page counts %d jobs that need attention, want %d", step, page.Troubled, troubled)
	}
	return page.Jobs
}

// scrapeInterval is the interval of scrapes and of rule evaluations.
const scrapeInterval = 30 * time.Second

// metricRecording holds a node's job metrics and the expected results of the dashboard's queries and of the alerts. It
// turns them into a test for promtool.
type metricRecording struct {
	samples  []map[string]float64 // by series, for each scrape
	queries  []map[string]any
	outcomes map[string]uint64 // the totals of all jobs at the previous call of expect
}

// record scrapes h until stop is called. Times count from start, because promtool's clock starts at 0.
func (m *metricRecording) record(t *testing.T, h http.Handler, start time.Time) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var scraper sync.WaitGroup
	scraper.Go(func() {
		for ctx.Err() == nil {
			samples := map[string]float64{}
			for _, match := range regexp.MustCompile(`(?m)^(raftlease_job_\S+) (\S+)$`).FindAllStringSubmatch(httpGet(h, "/metrics"), -1) {
				value, err := strconv.ParseFloat(match[2], 64)
				if err != nil {
					t.Error(err)
				}
				if strings.Contains(match[1], "_timestamp_seconds") {
					value -= float64(start.Unix())
				}
				samples[match[1]] = value
			}
			m.samples = append(m.samples, samples)
			select {
			case <-time.After(time.Until(start.Add(time.Duration(len(m.samples))*scrapeInterval - time.Second))):
			case <-ctx.Done():
			}
		}
	})
	return func() {
		cancel()
		scraper.Wait()
	}
}

// alertByProblem names the alert that must fire for each problem.
var alertByProblem = map[string]string{
	"unreadable": "Overdue", "overdue": "Overdue", "unheld": "Overdue", "hung": "Hung", "crashed": "Crashed",
	"failed": "RunFailed", "retrying": "RunFailed", "skipped": "Skipped", "conflict": "Conflict", "unfinished": "Unfinished",
}

// expect adds the results that the alerts and the dashboard must have at the given time, for jobs that are as in all.
func (m *metricRecording) expect(t *testing.T, at time.Duration, all []jobs.Status) {
	alerts, problems, states, troubled := map[string]int{}, map[string]int{}, map[string]int{}, 0
	outcomes, recent := map[string]uint64{}, map[string]int{}
	for _, job := range all {
		states[fmt.Sprintf("{state=%q}", job.State)]++
		troubled += min(len(job.Problems), 1)
		for _, p := range job.Problems {
			problems[fmt.Sprintf("{name=%q,problem=%q}", job.Name, p)] = 1
			alerts[fmt.Sprintf(`{name=%q,alertname="RaftleaseJob%s"}`, job.Name, alertByProblem[p])] = 1
		}
		n := job.Counts
		for outcome, count := range map[string]uint64{"succeeded": n.Succeeded, "failed": n.Failed, "interrupted": n.Interrupted, "skipped": n.Skipped, "canceled": n.Canceled} {
			outcomes[outcome] += count
		}
	}
	for outcome, count := range outcomes {
		if count > m.outcomes[outcome] {
			recent[fmt.Sprintf("{outcome=%q}", outcome)] = int(count - m.outcomes[outcome])
		}
	}
	m.outcomes = outcomes
	for expr, want := range map[string]map[string]int{
		`count by (name, alertname) (ALERTS{alertstate="firing"})`: alerts,
		dashboardQuery(t, "Jobs that need attention"):              {"{}": troubled},
		dashboardQuery(t, "Job problems"):                          problems,
		dashboardQuery(t, "Jobs by state"):                         states,
		dashboardQuery(t, "Job outcomes") + " > 0":                 recent,
	} {
		samples := []any{}
		for labels, value := range want {
			samples = append(samples, map[string]any{"labels": labels, "value": value})
		}
		m.queries = append(m.queries, map[string]any{"expr": expr, "eval_time": at.String(), "exp_samples": samples})
	}
}

const monitoringDir = "../../../../deploy/monitoring/"

// dashboardQuery returns the query of a panel, for all services.
func dashboardQuery(t *testing.T, title string) string {
	t.Helper()
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	text, err := os.ReadFile(monitoringDir + "dashboard.json")
	if err = cmp.Or(err, json.Unmarshal(text, &dashboard)); err != nil {
		t.Fatal(err)
	}
	for _, panel := range dashboard.Panels {
		if panel.Title == title {
			return strings.ReplaceAll(panel.Targets[0].Expr, "$job", ".*")
		}
	}
	t.Fatalf("the dashboard has no panel %q", title)
	return ""
}

// evaluate runs the shipped rules and the queries on the recorded series.
func (m *metricRecording) evaluate(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal("promtool is missing: it is in Debian's package prometheus")
		}
		t.Skip("promtool is missing, so the alerts and the dashboard were not compared")
	}
	names := map[string]float64{}
	for _, samples := range m.samples {
		maps.Copy(names, samples)
	}
	var input []any
	for series := range names {
		var values []string
		for _, samples := range m.samples {
			value, ok := samples[series]
			values = append(values, map[bool]string{true: strconv.FormatFloat(value, 'f', -1, 64), false: "stale"}[ok])
		}
		input = append(input, map[string]string{"series": series, "values": strings.Join(values, " ")})
	}
	rules, err := filepath.Abs(monitoringDir + "jobs.yaml")
	if err != nil {
		t.Fatal(err)
	}
	file, err := json.Marshal(map[string]any{ // JSON is valid YAML
		"rule_files": []string{rules}, "evaluation_interval": scrapeInterval.String(),
		"tests": []any{map[string]any{"interval": scrapeInterval.String(), "input_series": input, "promql_expr_test": m.queries}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", clitest.WriteTempFile(t, "views.yaml", string(file), 0o600)).CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
