package leasename

// Group is the leases for which one call waits: all of Names, or any one permit of a semaphore.
type Group struct {
	Names     []string // empty for a semaphore
	Semaphore string
	Permits   int // 0 for a set of names
}

// All returns every lease that the call may get.
func (g Group) All() []string {
	if g.Permits == 0 {
		return g.Names
	}
	names := make([]string, g.Permits)
	for i := range names {
		names[i] = Slot(g.Semaphore, i+1)
	}
	return names
}

// Granted returns the leases that a successful call has got. permit is the number in its response, if it waited for one.
func (g Group) Granted(permit int) []string {
	if g.Permits == 0 {
		return g.Names
	}
	return []string{Slot(g.Semaphore, permit)}
}
