package reschedule

import (
	"flag"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
)

var enabled = flag.Bool("reschedule", false, "run the rehearsals, which take about two minutes together")

var eventually = poll.Every(500*time.Millisecond, 3*time.Minute)

// service is three replicas, with the rows that they have handled.
type service struct {
	*rig.Service
	handled rig.Ledger
}

// onBothStores runs rehearse on Raft and on PostgreSQL, in parallel, with a service that has not started.
func onBothStores(t *testing.T, rehearse func(*testing.T, *service)) {
	if !*enabled {
		t.Skip("slow: runs only with -reschedule; see .ci/run rehearsals")
	}
	t.Parallel()
	rig.OnBothStores(t, func(t *testing.T, s *rig.Service) {
		t.Parallel()
		rehearse(t, &service{Service: s})
	})
}

func (s *service) outageFile() string { return filepath.Join(s.Dir, "outage") }

// deploy replaces the given replicas with a release, all at once, and waits until they have reached the store.
func (s *service) deploy(version release, replicas ...int) {
	s.T.Helper()
	s.Deploy(replica{version, s.outageFile()}, process.DecodeJSON(s.handled.Add), replicas...)
}

// wantOnce checks that a job has handled each row from first through last exactly once, and no row twice.
func (s *service) wantOnce(job string, first, last int64) {
	s.T.Helper()
	lost := s.handled.Missing(job, first, last)
	repeated := slices.DeleteFunc(s.handled.Repeated(), func(w rig.Work) bool { return w.Job != job })
	if len(lost)+len(repeated) > 0 {
		s.T.Errorf("of the rows %d to %d, %s has lost %v and repeated %v", first, last, job, lost, repeated)
	}
}
