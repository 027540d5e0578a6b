package jobs

import (
	"cmp"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// outagePatience is longer than an election, and than the default TTL of a replica that has died during a write.
const outagePatience = 30 * time.Second

// outage decides when a retry loop logs its errors, if a short series of them does no harm. The zero value has seen no error.
type outage struct {
	err    error     // of the latest attempt
	since  time.Time // when the attempts began to fail
	causes wait.Causes
}

// observe notes the result of an attempt. A success ends the outage.
func (o *outage) observe(err error) {
	if err == nil {
		*o = outage{}
		return
	}
	o.err, o.since = err, cmp.Or(o.since, time.Now())
}

// shouldReport reports whether the attempts have failed for outagePatience, and the latest cause is new. If so, it counts
// that cause as reported.
func (o *outage) shouldReport() bool {
	return o.err != nil && time.Since(o.since) >= outagePatience && o.causes.ShouldLog(o.err)
}
