package wait

import "strings"

// A new cluster waits before its first grant. A node explains that in its status and in the errors of calls, which reach
// clients only as text. These parts of the explanation let jobs, clients and commands tell the wait from an outage.
const (
	// GrantDelay begins the explanation, and is followed by the time that is left.
	GrantDelay = "nothing is granted for another"
	// FirstStart is the cause if the cluster has no known predecessor. That wait is routine, and deserves no warning.
	FirstStart = "because this is the cluster's first start"
	// CannotStart begins the explanation if a new cluster has a leader, but something other than time holds it back.
	CannotStart = "the new cluster cannot start granting"
)

// IsGrantDelay reports whether err says that a new cluster still waits before its first grant.
func IsGrantDelay(err error) bool { return err != nil && strings.Contains(err.Error(), GrantDelay) }

// IsCannotStart reports whether err says what keeps a new cluster from its first grant.
func IsCannotStart(err error) bool { return err != nil && strings.Contains(err.Error(), CannotStart) }

// IsFirstStart reports whether err says that a cluster still waits because it has started for the first time.
func IsFirstStart(err error) bool {
	return IsGrantDelay(err) && strings.Contains(err.Error(), FirstStart)
}
