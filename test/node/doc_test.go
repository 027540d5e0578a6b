// Package node tests the API of a node in whole clusters: lease calls, failover, disk faults,
// shutdown, monitoring, backups and format upgrades.
package node
