package prometheus

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/raftlease/raftlease/cluster"
)

// Source provides the metrics of a node. *raftlease.Node implements it.
type Source interface{ Metrics() []cluster.Metric }

// New returns a collector that reads the metrics of n at each scrape. The metrics have no label
// that identifies the node, so a registry can hold only one such collector.
func New(n Source) prometheus.Collector { return nodeCollector{n} }

type nodeCollector struct{ Source }

// Describe implements prometheus.Collector.
func (n nodeCollector) Describe(to chan<- *prometheus.Desc) {
	described := map[string]bool{} // metrics that differ only in their label value share one description
	for _, m := range n.Metrics() {
		if !described[m.Name] {
			described[m.Name] = true
			to <- description(m)
		}
	}
}

// Collect implements prometheus.Collector.
func (n nodeCollector) Collect(to chan<- prometheus.Metric) {
	for _, m := range n.Metrics() {
		var labelValues []string
		if m.Label != "" {
			labelValues = []string{m.Of}
		}
		kind := prometheus.GaugeValue
		if m.Counter {
			kind = prometheus.CounterValue
		}
		if d := m.Distribution; d != nil {
			to <- prometheus.MustNewConstHistogram(description(m), d.Count, d.Sum, d.UpTo, labelValues...)
		} else {
			to <- prometheus.MustNewConstMetric(description(m), kind, m.Value, labelValues...)
		}
	}
}

func description(m cluster.Metric) *prometheus.Desc {
	var labels []string
	if m.Label != "" {
		labels = []string{m.Label}
	}
	return prometheus.NewDesc(m.Name, m.Help, labels, nil)
}
