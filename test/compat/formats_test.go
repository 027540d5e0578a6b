package compat

import (
	"testing"
	"time"

	records "github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/testkit/golden"
)

// The JSON of a cluster record must not change: the SQL and Kubernetes registries store it, and members relay it to
// each other.
func TestGolden_ClusterRecord(t *testing.T) {
	golden.JSON(t, "record.json", records.Record{
		Cluster: "cluster", Origin: "origin", Generation: 2, Change: 3, Term: 4, TTL: time.Minute, Token: 5,
		DataLost: 6, SavedData: "none",
		Voters: [][]records.Voter{{{Server: "server-a", Place: "volume-a"}}, {{Server: "server-b", Place: "volume-b"}}},
	})
}
