// Package cluster defines how the nodes of a service find each other, and the types in which they
// report their status and metrics. Most services need not import it, because package raftlease has
// Founders and Alone too.
//
// # Choosing a cluster
//
// Set raftlease.Config.Cluster to the same [Cluster] in every replica:
//
//   - [Founders], for machines with fixed addresses;
//   - [Alone], for a single process;
//   - kube.Cluster or sqlstore.Cluster, for replicas whose number and addresses change;
//   - [Recorded], with your own [Registry], for any other platform.
//
// # Terms
//
// A replica is one instance of a service, and embeds one node. A server is the Raft identity of a node:
// its data directory, identified by a random server ID. A member is a server in the Raft configuration.
// It is either a voter, which counts toward the majority, or a non-voter, which does not.
// The command's output and the logs call a non-voter a "standby".
//
// A registry is external storage for the cluster record, which names the service's current cluster and
// its voters. A place is the platform's identifier for the volume that holds a data directory. The
// registry reports when a place is permanently lost, which lets new replicas safely replace a cluster
// that can never regain its majority.
//
// # Status and metrics
//
// Nodes and clients return a [Status], which lists each [Member] and [Limit]. Nodes report their
// metrics as [Metric] and [Distribution] values.
//
// # For authors of registries
//
// A [Registry] stores a [Record] and receives a description of the calling [Replica]. [Validator], [Locator],
// [Adviser], [Classifier], [Declarer] and [Resigner] are its optional interfaces. Package clustertest has the contract
// tests.
package cluster
