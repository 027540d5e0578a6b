package cluster

// Metric is one sample of a node's counter, gauge or histogram. A metric with a label has one Metric
// for each value of the label.
type Metric struct {
	Name  string // Prometheus name, including the unit, such as raftlease_renewal_seconds
	Help  string // one-line description
	Label string // name of the label, such as "reason"; empty if there is none
	Of    string // value of the label

	// Value is the value of a counter or gauge.
	Value float64
	// Counter is true if Value never decreases while the node is open.
	Counter bool

	// Distribution holds the data of a histogram. It is nil for a counter or gauge.
	Distribution *Distribution
}

// Distribution is a histogram with cumulative buckets.
type Distribution struct {
	Count uint64             // number of observations
	Sum   float64            // sum of all observations
	UpTo  map[float64]uint64 // for each upper bound, the number of observations at or below it
}
