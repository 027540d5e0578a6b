// Package client is a lease store for a process that is no member of the
// cluster: it asks the members over the network.
//
// A Client is a lease.FullStore, and has the operator's calls of a cluster. Any
// member answers any call, so it needs no leader; a member that is dead, cut off or
// slow is passed over for the next address.
//
// One address, or the name of a service, is enough. The client learns from the
// cluster where its members are, and follows when they are replaced, up to all of
// them and however fast: a member that stops in good order tells where the others
// are. Nobody else is followed: the client stays with the cluster that answered
// first, whoever has the addresses later.
//
// # What is promised
//
// The promises of the cluster reach the caller: its Guarantee is
// lease.Exclusive. A grant counts from before the attempt that won it was sent,
// so that neither a slow answer nor a retry makes its holder believe for too
// long (G4). Refused, not done and perhaps done stay three different answers
// (G6): a call is tried until its ctx ends, and ErrUnavailable then means that
// no attempt can have had an effect. A watch that moves to another member loses
// no event and repeats none.
//
// # What is not promised
//
// An attempt that timed out may still be carried out later by a member that was
// frozen, and a caller may leave while the answer is on its way. What that can do:
// an acquire leaves a grant that nobody uses, which ends with its ttl; a release
// ends a grant that its owner has acquired again since, under the same token
// (lease.Run takes no such grant). Owners should be unique to a process.
//
// Without Config.Secret or Config.TLS nothing is encrypted, and whoever answers is believed.
// That is allowed for loopback addresses only, unless Config.Insecure is set.
package client
