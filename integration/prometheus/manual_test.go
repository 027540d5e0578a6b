//go:build !race

package prometheus_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	upstream "github.com/prometheus/client_golang/prometheus"

	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/internal/testkit/manual"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

const operationsDir = "../../docs/operations/"

var (
	runbookURL = regexp.MustCompile(`runbook_url: https://github.com/raftlease/raftlease/blob/main/docs/operations/([\w-]+\.md)#(\S+)`)
	nodeSeries = regexp.MustCompile(`raftlease_([^j]|jobs_)`)
)

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// readRules returns the text of each shipped rule, by the name of its alert.
func readRules(t *testing.T) map[string]string {
	rules := map[string]string{}
	for _, file := range []string{"alerts.yaml", "jobs.yaml"} {
		for _, rule := range strings.Split(readText(t, monitoringDir+file), "- alert: ")[1:] {
			rules[strings.Fields(rule)[0]] = rule
		}
	}
	return rules
}

// An alert links to the section that has its row, or to the section to which that row refers.
func TestManual_HasTheSectionOfEachAlert(t *testing.T) {
	for name, rule := range readRules(t) {
		link := runbookURL.FindStringSubmatch(rule)
		if link == nil {
			t.Errorf("%s has no runbook_url in docs/operations", name)
			continue
		}
		section, found := "", false
		for line := range strings.Lines(readText(t, operationsDir+link[1])) {
			if strings.HasPrefix(line, "#") {
				section = strings.ToLower(strings.Join(strings.Fields(line)[1:], "-"))
			}
			isRow := strings.HasPrefix(line, "|") && strings.Contains(line, "`"+name+"`")
			found = found || (isRow && (section == link[2] || strings.Contains(line, "(#"+link[2]+")")))
		}
		if !found {
			t.Errorf("%s links to %s#%s, which does not explain it", name, link[1], link[2])
		}
	}
}

// An alert that needs no node also fires on the SQL store, which refuses the commands for a cluster.
func TestAlerts_SayWhichCommandsNeedACluster(t *testing.T) {
	command := regexp.MustCompile(`(On a cluster, )?"raftlease (\w+)`)
	for name, rule := range readRules(t) {
		for _, m := range command.FindAllStringSubmatch(rule, -1) {
			if !nodeSeries.MatchString(rule) && m[1] == "" && !slices.Contains([]string{"jobs", "run"}, m[2]) {
				t.Errorf("%s advises %q on any store", name, m[2])
			}
		}
	}
}

func TestDashboard_LabelsThePanelsThatNeedRaft(t *testing.T) {
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets json.RawMessage
		}
	}
	if err := json.Unmarshal([]byte(readText(t, monitoringDir+"dashboard.json")), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("found %d panels, error %v", len(dashboard.Panels), err)
	}
	for _, p := range dashboard.Panels {
		if needsNode := nodeSeries.Match(p.Targets); needsNode != strings.HasSuffix(p.Title, " (Raft)") {
			t.Errorf("the panel %q needs a node's metrics: %t", p.Title, needsNode)
		}
	}
}

// recordReplicas runs a replica with an hourly job on each store, and returns the series of 90 minutes. Their runs differ in length.
func recordReplicas(t *testing.T, storeOfReplica ...int) (r *recording, end time.Duration) {
	end = 90 * time.Minute
	synctest.Test(t, func(t *testing.T) {
		r = newRecording(t)
		r.usedNames["raftlease_job_last_success_timestamp_seconds"] = true
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		stores := []*memstore.Store{memstore.New(), memstore.New()}
		for i, store := range storeOfReplica {
			runner := jobs.New(stores[store], jobs.Config{Logger: slog.New(slog.DiscardHandler)})
			runner.Cron("report", "@hourly", workFor(time.Duration(i+1)*time.Second))
			running.Go(func() { _ = runner.Run(ctx) }) // a failure leaves the series missing
			metrics := upstream.NewRegistry()
			metrics.MustRegister(prometheus.NewJobStatus(stores[store], ""))
			defer r.scrape(fmt.Sprint("pod", i), metrics)()
		}
		time.Sleep(end + time.Minute)
	})
	return r, end
}

func TestManual_FindsAReplicaOnAnotherStore(t *testing.T) {
	promtool := findProgram(t, "promtool")
	query := "group by (instance) (" + manual.Read(t, operationsDir+"sql.md").Section(t, "A replica uses another table", 1)[0].Text + ")"
	r, end := recordReplicas(t, 0, 0, 0)
	r.checkQuery(t, promtool, end, query, nil)
	r, end = recordReplicas(t, 0, 0, 1)
	r.checkQuery(t, promtool, end, query, map[string]float64{`{instance="pod2"}`: 1})
}

// No alert reports a target that was never scraped, so the last step for metrics must.
func TestManual_EndsTheStepsForMetricsWithACheck(t *testing.T) {
	promtool := findProgram(t, "promtool")
	lastStep := regexp.MustCompile("the query `(.*?)` must give the number of your replicas.*\n.*\n\n#")
	query := lastStep.FindStringSubmatch(readText(t, operationsDir+"monitoring.md"))
	if query == nil {
		t.Fatalf("no step of monitoring.md matches %v", lastStep)
	}
	r, end := recordReplicas(t, 0, 0)
	r.checkQuery(t, promtool, end, query[1], map[string]float64{`{job="orders"}`: 2})
}
