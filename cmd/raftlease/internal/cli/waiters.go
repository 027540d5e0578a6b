package cli

// MaxListedWaiters is the most waiters that a cluster lists for one lease. It does not report how many it has omitted.
const MaxListedWaiters = 4096
