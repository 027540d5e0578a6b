package cluster

// Metric is one number that a node keeps for monitoring, or a distribution.
type Metric struct {
	Name  string // as Prometheus has it, with the unit: raftlease_renewal_seconds
	Help  string
	Label string // such as reason; "" when there is one value only
	Of    string // the value of the label

	// Value is the number. A counter only rises while the node is open.
	Value   float64
	Counter bool

	// Distribution is nil for a plain number.
	Distribution *Distribution
}

// Distribution is how large values were.
type Distribution struct {
	Count uint64
	Sum   float64
	UpTo  map[float64]uint64 // how many were at most so large
}
