package platform

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
)

// put stores data under name, and releases the lease.
func (p *platform) put(name string, data []byte) {
	p.t.Helper()
	g := p.acquire(name, 10*time.Second)
	if err := p.pods[0].Put(p.t.Context(), g, data); err != nil {
		p.t.Fatal(err)
	}
	p.release(g)
}

func (p *platform) assertNoWarnings() {
	p.t.Helper()
	for _, one := range p.pods {
		if all := one.Status().Warnings; len(all) > 0 {
			p.t.Errorf("%s warns of %+v", one.name, all)
		}
	}
}

// assertLossReported checks that the log, and the status and metrics of every pod, report one loss, not before since.
func (p *platform) assertLossReported(since time.Time) {
	p.t.Helper()
	lost := time.Unix(p.registry.Record().DataLost, 0).UTC()
	if lost.Before(since.Truncate(time.Second)) || lost.After(time.Now()) {
		p.t.Fatalf("the record dates the loss to %v, want a time since %v", lost, since)
	}
	for _, one := range p.pods {
		all := one.Status().Warnings
		if len(all) != 1 || all[0].Kind != cluster.WarningDataLost || !strings.Contains(all[0].Text, lost.Format(time.RFC3339)) {
			p.t.Errorf("%s warns of %+v, want only the loss at %v", one.name, all, lost)
		}
		p.assertWarningMetric(one, cluster.WarningDataLost, 1)
		if !slices.ContainsFunc(one.Metrics(), func(m raftlease.Metric) bool {
			return m.Name == "raftlease_data_lost_timestamp_seconds" && int64(m.Value) == lost.Unix()
		}) {
			p.t.Errorf("%s has no metric with the time of the loss", one.name)
		}
		line := `jobs are unknown" node=` + one.name + " at=" + lost.Format(time.RFC3339)
		if !strings.Contains(p.logText(), line) {
			p.t.Errorf("the log lacks %s", line)
		}
	}
}

// The report of a loss outlives the pods that noticed it and the record's field, and ends after a day.
func TestDataLoss_IsReportedForADay(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		var skipped time.Duration // changed only while no pod runs
		dated := func(one *pod) { one.host.Date = func() time.Time { return time.Now().Add(skipped) } }
		p.addPods(3)
		p.put("checkpoint", []byte("1000"))
		p.assertNoWarnings()
		began := time.Now()
		p.destroy(p.pods...)
		p.addPods(3)
		p.awaitVoters(3)
		p.assertLossReported(began)

		record := p.registry.Record()
		record.DataLost = 0 // as after a write by an earlier release
		record.Change++
		p.registry.SetRecord(record)
		p.removePods(atOnce, p.pods[1:]...)
		p.addPods(1, dated)
		p.removePods(atOnce, p.pods[0])
		p.assertLossReported(began)

		last := p.pods[0]
		p.dropFromRunning(last)
		last.Close()
		skipped = 24 * time.Hour
		p.openNode(last)
		p.assertNoWarnings()
		p.assertWarningMetric(last, cluster.WarningDataLost, 0)
	})
}

// The first founder of a service claims the record, and is lost before it leads. There was no data to lose.
func TestDataLoss_NotReportedIfNoClusterHasServed(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		first := p.createPod()
		place, err := first.Place.Place(t.Context(), cluster.Replica{})
		if err != nil {
			t.Fatal(err)
		}
		first.End()
		p.registry.SetRecord(cluster.Record{
			Cluster: "x", Origin: "x", Generation: 1, Change: 1, Voters: [][]cluster.Voter{{{Server: "a", Place: place}}},
		})
		p.addPods(1)
		p.put("checkpoint", []byte("1000"))
		p.assertNoWarnings()
	})
}

func TestWarnings_QuotaIsNearlyUsed(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		p.addPods(1, func(one *pod) { one.cfg.Quota = raftlease.Quota{Names: 10, Data: 1000} })
		p.put("a", make([]byte, 800))
		p.assertNoWarnings()
		p.put("a", make([]byte, 801))
		p.awaitWarning(p.pods[0], cluster.WarningQuota, "80% of the quota of 1000 bytes of data is")
		p.assertWarningMetric(p.pods[0], cluster.WarningQuota, 1)
		for name := range strings.FieldsSeq("b c d e f g h i") {
			p.put(name, []byte("x"))
		}
		p.awaitWarning(p.pods[0], cluster.WarningQuota, "of 10 names and of 1000 bytes of data")
		p.put("a", nil)
		p.assertNoWarnings()
	})
}
