// Package clientgo lets a controller that elects its leader with client-go do so on raftlease,
// by another lock in its configuration:
//
//	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
//		Lock: clientgo.New(node, "my-controller", identity),
//		…
//	})
//
// Then the API server is not in the path of the election, and leaders outlive its outages. In place
// of node, a raftlease.Node, there may be a client.Client or any other store.
//
// Promised: while an elector leads, no other one is granted the lease, whatever the machines'
// clocks say, as long as RenewDeadline and RetryPeriod together are at most nine tenths of
// LeaseDuration (client-go's 15, 10 and 2 seconds are). LeaseDuration counts in whole seconds.
//
// Not promised: client-go notices late what it cannot see, such as a freeze or an operator who
// breaks the lease; Lock.Grant tells in time. It also releases (ReleaseOnCancel) when its context
// ends, and not when the work has. lease.RunLoop has neither fault, and needs no client-go.
// An elector ignores a request for a handover.
package clientgo
