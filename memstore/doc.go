// Package memstore is a lease store that keeps leases in the memory of one process. Use it in
// tests, and in a service that runs as a single instance.
//
// [New] returns a store that is ready for package jobs or [lease.Run]:
//
//	store := memstore.New()
//	defer store.Close()
//	r := jobs.New(store, jobs.Config{})
//
// Use [Open] to allow TTLs shorter than a second. Package [lease] defines the terms lease, owner,
// grant and fencing token. [Store] implements [lease.FullStore], and is the reference
// implementation of the contract that package leasetest checks.
//
// # Guarantees
//
// Among the callers of one Store, the guarantee is [lease.Exclusive]: a lease has one holder at a
// time, tokens increase, and only the current holder can write a lease's data.
//
// Nothing is persisted or shared. Two Stores do not exclude each other, even in one process. Tokens
// restart at 1 in each new Store, so a resource that remembers tokens across restarts will reject
// them.
package memstore
