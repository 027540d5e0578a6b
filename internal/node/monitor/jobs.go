package monitor

import (
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobrules"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/lease"
)

// Jobs implements web.Node. It reads this node's own state, so it works without a leader.
func (o *Monitor) Jobs() []jobrecord.Status { return jobrules.Statuses(o.JobLeases(), time.Now()) }

// JobLeases returns, from this node's own state and sorted by name, the leases from which the statuses of jobs are derived:
// each job's record, own lease and shards. It copies no other lease.
func (o *Monitor) JobLeases() (leases []lease.Record) {
	if o.cfg.Calls.ReplicaIfJoined() == nil {
		return nil
	}
	view := o.cfg.State()
	for record := range view.All("") {
		job, isRecord := leasename.ParseRecord(record.Name)
		if !isRecord {
			continue
		}
		leases = append(leases, granter.Record(record))
		if own, ok := view.Get(job); ok {
			leases = append(leases, granter.Record(own))
		}
		for shard := range view.All(leasename.Shard(job, "")) {
			leases = append(leases, granter.Record(shard))
		}
	}
	slices.SortFunc(leases, func(a, b lease.Record) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(leases, func(a, b lease.Record) bool { return a.Name == b.Name }) // a job can be named like a shard
}

// Offer is embedded in a node, so that the command reaches its Monitor without an exported method.
type Offer struct{ monitor *Monitor }

// NewOffer returns the Offer of m.
func NewOffer(m *Monitor) Offer { return Offer{m} }

func (o Offer) offered() *Monitor { return o.monitor }

// Of returns the Monitor of a node.
func Of(node interface{ offered() *Monitor }) *Monitor { return node.offered() }
