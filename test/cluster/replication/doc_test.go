// Package replication tests clusters in which one member is distant, slow or behind, in virtual time and with the
// production settings for snapshots. It contains only tests.
//
// This command measures how many entries and bytes per second such a member follows:
//
//	go test ./test/cluster/replication -v -run FollowTheLoad -replication.limit
package replication
