package monitor

import (
	"time"

	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobrules"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/lease"
)

// Jobs implements web.Node. It reads this node's own state, so it works without a leader.
func (o *Monitor) Jobs() []jobrecord.Status {
	if o.cfg.Calls.ReplicaIfJoined() == nil {
		return nil
	}
	view, _ := o.cfg.View()
	hasJobs := false
	for l := range view.All("") {
		_, hasJobs = leasename.ParseRecord(l.Name)
		if hasJobs {
			break
		}
	}
	if !hasJobs { // avoids copying the leases of a cluster without jobs
		return nil
	}
	var leases []lease.Record
	for l := range view.All("") {
		leases = append(leases, granter.Record(l))
	}
	return jobrules.Statuses(leases, time.Now())
}
