// Package deprecated implements the deprecated calls AddMember and Promote for the node, the client
// and the RPC service. Both only check their arguments against the current members. A node adds
// itself when it starts, and the leader assigns votes from the cluster setting, because a vote that
// was assigned manually could defeat the rule that prevents a second cluster.
package deprecated

import (
	"fmt"
	"net"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
)

// Members returns the current members of the cluster.
type Members func() ([]cluster.Member, error)

// AddMember returns nil if a node with this ID can join at address.
func AddMember(id, address string, members Members) error {
	f := checkID(id)
	if host, port, err := net.SplitHostPort(address); err != nil || host == "" || net.ParseIP(host).IsUnspecified() || port == "" || port == "0" {
		f.Add("address", address, "a host:port that other nodes can dial")
	}
	if err := f.Err(); err != nil {
		return err
	}
	all, err := members()
	if err != nil {
		return fmt.Errorf("add member %q: %w", id, err)
	}
	for _, m := range all {
		if m.Address == address && m.ID != id {
			f.Add("address", address, fmt.Sprintf("an unused address: member %q has this one", m.ID))
		}
	}
	return f.Err()
}

// Promote returns nil if the member with this ID is a voter. Otherwise it returns an error that explains how to make
// the member a voter.
func Promote(id string, members Members) error {
	f := checkID(id)
	if err := f.Err(); err != nil {
		return err
	}
	all, err := members()
	if err != nil {
		return fmt.Errorf("promote member %q: %w", id, err)
	}
	want := "a member: start that node first"
	for _, m := range all {
		if m.ID == id && m.Voter {
			return nil
		} else if m.ID == id {
			want = "a voter: add " + m.Address + " to the founders of every node, or raise Voters in a cluster with a registry; " +
				"the leader promotes the member when it has caught up"
		}
	}
	f.Add("id", id, want)
	return f.Err()
}

func checkID(id string) (f lease.Faults) {
	if id == "" || len(id) > lease.MaxNameLen {
		f.Add("id", id, "the ID of a node")
	}
	return f
}
