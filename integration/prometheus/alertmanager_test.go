package prometheus_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/common/model"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

// startAlertmanager runs Alertmanager with the shipped route and a webhook as its receiver, and returns the URL of its API.
func startAlertmanager(t *testing.T, webhook http.HandlerFunc) string {
	program := findProgram(t, "prometheus-alertmanager")
	receiver := httptest.NewServer(webhook)
	t.Cleanup(receiver.Close)
	dir, addr := t.TempDir(), loopback.Addr(t)
	file := filepath.Join(dir, "config.yaml")
	config, err := os.ReadFile(monitoringDir + "alertmanager.yaml")
	if err == nil {
		err = os.WriteFile(file, fmt.Appendf(config, "  webhook_configs: [{url: %q}]\n", receiver.URL), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	process.Start(t, exec.Command(program, "--config.file="+file, "--storage.path="+dir, "--web.listen-address="+addr, "--cluster.listen-address="))
	return "http://" + addr + "/api/v2/"
}

func TestAlertmanager_SendsOneNotificationForAThousandJobs(t *testing.T) {
	type group struct{ Alerts []struct{} }
	var notifications, notified atomic.Int64
	api := startAlertmanager(t, func(_ http.ResponseWriter, r *http.Request) {
		var g group
		if err := json.NewDecoder(r.Body).Decode(&g); err != nil {
			t.Error(err)
		}
		notifications.Add(1)
		notified.Add(int64(len(g.Alerts)))
	})
	eventually := poll.Every(50*time.Millisecond, time.Minute)
	alert := func(name, service model.LabelValue, tenant int) model.Alert {
		return model.Alert{Labels: model.LabelSet{
			"alertname": name, "severity": "warning", "job": service, "name": model.LabelValue(fmt.Sprint("invoices/tenant-", tenant)),
		}}
	}
	post := func(alerts ...model.Alert) {
		body, err := json.Marshal(alerts)
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, "Alertmanager accepts the alerts", func() bool {
			resp, err := http.Post(api+"alerts", "application/json", bytes.NewReader(body))
			return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
		})
	}

	// An alert of the cluster and one of another service are separate incidents.
	alerts := []model.Alert{alert("RaftleaseSlowDisk", "orders", 0), alert("RaftleaseJobRunFailed", "mail", 0)}
	for tenant := range 1000 {
		alerts = append(alerts, alert("RaftleaseJobRunFailed", "orders", tenant))
	}
	post(alerts...)
	eventually(t, "all alerts are in three groups", func() bool {
		resp, err := http.Get(api + "alerts/groups")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var g []group
		err = json.NewDecoder(resp.Body).Decode(&g)
		return err == nil && len(g) == 3 && len(g[0].Alerts)+len(g[1].Alerts)+len(g[2].Alerts) == len(alerts)
	})
	// An alert that is older than group_wait ends the wait of its group.
	last := alert("RaftleaseJobUnfinished", "orders", 0)
	last.StartsAt = time.Now().Add(-time.Hour)
	post(last)
	eventually(t, "a notification", func() bool { return notified.Load() > 0 })
	if notifications.Load() != 1 || notified.Load() != 1001 {
		t.Errorf("%d notifications with %d alerts, want 1 with 1001", notifications.Load(), notified.Load())
	}
}
