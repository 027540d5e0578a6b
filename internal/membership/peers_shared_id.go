package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A node ID is only a name. It defaults to the host name, so nodes on one host or from one image share it, and a new
// machine may have that of the machine which it replaces. Only a server ID identifies one member.

// withNodeID returns the members that have this node ID.
func withNodeID(members []Member, node string) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(s Member) bool { return s.Node != node })
}

// atOneAddress reports whether servers all have the same address, as the successive data directories of one node do.
func atOneAddress(servers []Member) bool {
	return !slices.ContainsFunc(servers, func(s Member) bool { return s.Address != servers[0].Address })
}

// sharedIDError refuses the node ID in the argument field, and lists the servers that it could mean.
func sharedIDError(field, node string, servers, unreachable []Member) error {
	var choices []string
	for _, s := range servers {
		state := "running"
		if hasMember(unreachable, s.ID) {
			state = "unreachable"
		}
		choices = append(choices, fmt.Sprintf("%s (%s at %s)", s.ID, state, s.Address))
	}
	return invalidError(field, node, "a server ID, because several members have this ID: "+strings.Join(choices, ", "))
}

// ownRemovalID implements Membership.OwnRemovalID.
func (ro *roster) ownRemovalID() (string, error) {
	id := ro.ids.identity()
	switch servers := withNodeID(ro.members(), id.Node); {
	case !hasMember(servers, id.ServerID):
		return id.ServerID, nil
	case !atOneAddress(servers):
		silent := slices.DeleteFunc(slices.Clone(servers), func(s Member) bool { return ro.silentFor(s.ID) == 0 })
		return "", sharedIDError("id", id.Node, servers, silent)
	}
	return id.Node, nil
}

// findTransferTarget implements Membership.FindTransferTarget.
func (d *discovery) findTransferTarget(ctx context.Context, to string) (string, error) {
	members := d.roster.members()
	if to == "" || hasMember(members, to) {
		return to, nil
	}
	servers := withNodeID(members, to)
	if len(servers) == 1 {
		return servers[0].ID, nil
	}
	responses := d.probe(ctx, d.probeTargets())
	for _, resp := range responses {
		for _, s := range withNodeID(resp.Members, to) {
			if resp.Cluster == d.ids.clusterID() && !hasMember(servers, s.ID) {
				servers = append(servers, s)
			}
		}
	}
	if len(servers) == 0 {
		return to, nil
	}
	unreachable := unresponsiveMembers(servers, d.ids.serverID(), responses)
	eligible := votersOf(servers)
	if len(eligible) > 1 {
		eligible = slices.DeleteFunc(eligible, func(s Member) bool { return hasMember(unreachable, s.ID) })
	} else if len(eligible) == 0 {
		return servers[0].ID, nil // the leader replies that it wants a voter
	}
	if len(eligible) != 1 {
		return "", sharedIDError("to", to, servers, unreachable)
	}
	return eligible[0].ID, nil
}

// runningWithSharedID returns the responsive members that share their node ID with another responsive member.
func (ro *roster) runningWithSharedID() []Member {
	running := slices.DeleteFunc(ro.members(), func(s Member) bool { return ro.silentFor(s.ID) > 0 })
	count := map[string]int{}
	for _, s := range running {
		count[s.Node]++
	}
	return slices.DeleteFunc(running, func(s Member) bool { return count[s.Node] == 1 })
}
