package wait

import (
	"cmp"
	"time"
)

// outagePatience is longer than an election, and than the default TTL of a replica that has died during a write.
const outagePatience = 30 * time.Second

// Outage decides when a retry loop reports its errors, if a short series of them does no harm. The zero value has seen no error.
type Outage struct {
	err    error     // of the latest attempt
	since  time.Time // when the attempts began to fail
	causes Causes
}

// Observe notes the result of an attempt. A success ends the outage.
func (o *Outage) Observe(err error) {
	if err == nil {
		*o = Outage{}
		return
	}
	o.err, o.since = err, cmp.Or(o.since, time.Now())
}

// ShouldReport reports whether the attempts have failed for 30 s, and the latest cause is new. If so, it counts that cause
// as reported.
func (o *Outage) ShouldReport() bool {
	return o.err != nil && time.Since(o.since) >= outagePatience && o.causes.ShouldReport(o.err)
}

// ShouldLog is ShouldReport for a loop that only logs. It also leaves out what another job has logged; see [FirstToLog].
func (o *Outage) ShouldLog() bool { return o.ShouldReport() && FirstToLog(o.err) }
