package secure

import (
	"fmt"
	"net"
	"regexp"
)

// Role is the level of access that a peer has authenticated for. Roles are ordered: each has all the
// permissions of the lower ones.
type Role uint8

// String returns "stranger", "client", "operator" or "member".
func (r Role) String() string {
	return [...]string{"stranger", "client", "operator", "member"}[r]
}

// Noun returns the name of r with an indefinite article, such as "an operator", for use in messages.
func (r Role) Noun() string {
	if r == Operator {
		return "an operator"
	}
	return "a " + r.String()
}

// The roles, from the least to the most privileged.
const (
	Stranger Role = iota // is an unauthenticated peer, and may call nothing
	Client               // may acquire and read leases
	Operator             // may also administer the cluster and break other owners' grants
	Member               // is a node, and is fully trusted
)

// Peer is the authenticated identity of the process at the other end of a connection. The zero value is
// an unauthenticated peer.
type Peer struct {
	Role  Role   // what the peer may do
	Name  string // for a Client, its authenticated name; empty if it has none
	Node  string // for a Member, the node ID in its certificate; empty if it may be any node
	Doubt string // for a Stranger (an unauthenticated peer), the reason why authentication failed
}

// Operates reports whether p may administer the cluster, that is, whether it is an operator or a
// member.
func (p Peer) Operates() bool { return p.Role >= Operator }

// Noun describes p for use in messages, such as `an operator` or `client "billing"`.
func (p Peer) Noun() string {
	switch {
	case p.Role == Stranger:
		return "an unauthenticated peer (" + p.Doubt + ")"
	case p.Name != "":
		return fmt.Sprintf("%s %q", p.Role, p.Name)
	}
	return p.Role.Noun()
}

// WantName describes a valid client name, for use in error messages. The length limit lets the name and
// its prefix fit into a certificate's common name.
const WantName = "1 to 40 lower-case letters, digits, dots, underscores or hyphens"

var namePattern = regexp.MustCompile(`^[a-z0-9._-]{1,40}$`)

// IsName reports whether text is a valid client name; see [WantName].
func IsName(text string) bool { return namePattern.MatchString(text) }

// PeerOf returns the result of c's Peer method, such as [Conn.Peer], or a [Stranger] if c has no such
// method. It is plumbing for servers.
func PeerOf(c net.Conn) Peer {
	if known, ok := c.(interface{ Peer() Peer }); ok {
		return known.Peer()
	}
	return Peer{Doubt: "the connection has no authentication"}
}
