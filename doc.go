// Package raftlease lets the replicas of a Go service agree on which of them runs a job. Each
// replica embeds a [Node]. The nodes form a Raft cluster, whose replicated state holds leases.
//
// Call [Open] in every replica, and pass the node to [lease.RunLoop]:
//
//	node, err := raftlease.Open(raftlease.Config{
//		Dir: "/var/lib/orders", Listen: ":7400", Secret: os.Getenv("RAFTLEASE_SECRET"),
//		Cluster: raftlease.Founders("10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"),
//	})
//	if err != nil {
//		return err
//	}
//	defer node.Close()
//	return lease.RunLoop(ctx, node, lease.Job{Name: "orders"}, poll)
//
// A lease is the exclusive right to a name. A grant gives it to one owner for a time to live (TTL),
// and carries a fencing token. "Leader" always means the Raft leader, never the holder of a lease.
//
// # Guarantees
//
//   - A name has at most one holder, and each new grant has a larger token than all earlier ones.
//   - A grant lasts for its TTL even if leaders crash, freeze or are partitioned. The holder learns
//     from its own clock that the grant has ended, before the cluster grants the name again.
//   - Acknowledged changes survive the loss of any minority of the voters, and a crash of all nodes.
//   - On a LAN, a responsive majority serves calls within 2.5 s of a leader's failure.
//
// # Limits
//
// No lease can stop a process that pauses between its check and its write. The protected resource
// must check the token (see package fence), or the data must be stored with [Node.Put]. Without a
// majority of the voters, nothing is granted or renewed. The clocks of all machines must run at the
// same rate within 0.1 %; they need not show the same time.
//
// # Finding your way
//
//   - Lifecycle: [Open], [Config], [Node.Ready], [Node.Done], [Node.Close].
//   - Jobs: package jobs runs loops, shards, cron schedules and start-up tasks, with safe defaults.
//   - Leases: package lease is the lower level. [Node.Acquire], [Node.Renew] and [Node.Release] are the calls
//     underneath; [Node.Get], [Node.List], [Node.Watch] and [Node.History] read.
//   - Monitoring: [Node.Handler], [Node.Status], [Node.Health], [Node.Started], [Node.Metrics].
//   - Administration: [Node.Break], [Node.Handover], [Node.Transfer], [Node.RemoveMember], [Node.SetSecret].
//   - Backup and recovery: [Node.SaveSnapshot], [RestoreSnapshot], [Recover].
package raftlease

import "github.com/raftlease/raftlease/lease"

// LeaseStore is an alias for [lease.Store].
type LeaseStore = lease.Store
