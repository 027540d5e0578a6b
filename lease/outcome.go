package lease

// Outcome is the result of the work done under a grant. A Raft cluster stores it with the release
// and reports it as [Holding.Outcome]. Other stores ignore it. The empty Outcome means that none
// was reported.
type Outcome string

// The outcomes that Run and the other job functions record.
const (
	// OutcomeSucceeded means that the function returned nil before its context ended.
	OutcomeSucceeded Outcome = "succeeded"
	// OutcomeFailed means that the function returned an error before its context ended, or panicked.
	OutcomeFailed Outcome = "failed"
	// OutcomeInterrupted means that the context ended before the function returned. The return
	// value does not matter, because many functions return nil when they are told to stop.
	OutcomeInterrupted Outcome = "interrupted"
)

// WithOutcome returns a copy of g that makes [Store.Release] record o. It is for callers that
// release a lease themselves; the job functions set the outcome automatically.
func (g Grant) WithOutcome(o Outcome) Grant {
	g.outcome = o
	return g
}

// Outcome returns the value set by [Grant.WithOutcome]. It is also set on the grant of a
// [HoldReleased] event.
func (g Grant) Outcome() Outcome { return g.outcome }

// checkOutcome records a fault if o is neither empty nor one of the Outcome constants.
func (f *Faults) checkOutcome(o Outcome) {
	switch o {
	case "", OutcomeSucceeded, OutcomeFailed, OutcomeInterrupted:
	default:
		f.Add("outcome", string(o), "succeeded, failed, interrupted or none")
	}
}
