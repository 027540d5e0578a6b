// Package secure is TLS 1.3 between nodes and whoever calls them, in which both
// ends have proved who they are.
//
// One secret is enough for that (Secrets). Key pairs follow from it: one with
// which all nodes serve, and one for each kind of caller and for each name of a
// client. Both ends show them in certificates, and each compares the other's key with
// the one that it expects; a client's name only says which one that is. No date or
// issuer is read, so there is no certificate authority, and clocks need not agree. The
// proof is TLS's own, a signature over the handshake.
// Who has a public key infrastructure uses Certificates instead.
//
// # What is promised
//
//   - Nobody gets in between, however much was recorded or is replayed: each
//     connection has a key exchange of its own, and none is resumed.
//   - The secret of a client or operator cannot play a node, nor a member.
//   - Who does not know the secret costs a node no more than a ClientHello, unless
//     it has seen another one.
//
// # What is not promised
//
// The name in a ClientHello is in clear text. Who repeats it is shown the nodes' public
// key, and stays a Stranger.
//
// A connection proves a role, and of a client the name for which its secret was made or
// its certificate issued; not which operator it is, nor which member unless its certificate
// names one. Who has the nodes' own secret is the cluster, until it is replaced. A secret has
// to be random: whoever records a connection can try guesses.
package secure

import (
	"context"
	"fmt"
	"net"
	"regexp"
)

// Role is what the other end of a connection has proved to be. Each may do what
// the ones before it may.
type Role uint8

// Roles.
const (
	Stranger Role = iota // nobody known
	Client               // acquires and reads leases
	Operator             // changes the cluster, and ends leases of others
	Member               // is a node
)

// String returns the name of r.
func (r Role) String() string {
	return [...]string{"stranger", "client", "operator", "member"}[r]
}

// Noun is r with its article.
func (r Role) Noun() string {
	if r == Operator {
		return "an operator"
	}
	return "a " + r.String()
}

// Loopback reports whether addr, "host:port", can be reached from this machine only. A
// name other than localhost counts as public: what it stands for may change.
func Loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// Peer is whoever is at the other end of a connection.
type Peer struct {
	Role  Role
	Name  string // of a Client: the one that it has proved, "" for none
	Node  string // of a Member: the id in its certificate, "" if it may be any node
	Doubt string // why it is a Stranger, for people
}

// Operates reports whether p has proved that it may operate the cluster: operators and nodes.
func (p Peer) Operates() bool { return p.Role >= Operator }

// Noun is p in words, with its article.
func (p Peer) Noun() string {
	switch {
	case p.Role == Stranger:
		return "nobody known (" + p.Doubt + ")"
	case p.Name != "":
		return fmt.Sprintf("%s %q", p.Role, p.Name)
	}
	return p.Role.Noun()
}

// WantName is what names of clients have to be. With what certificates put before it, it is no
// longer than their names may be.
const WantName = "1 to 40 lower-case letters, digits, dots, underscores or hyphens"

var name = regexp.MustCompile(`^[a-z0-9._-]{1,40}$`)

// IsName reports whether a client can have this name.
func IsName(text string) bool { return name.MatchString(text) }

// PeerOf returns who is at the other end of c: a Stranger for a connection of which
// nobody has said that.
func PeerOf(c net.Conn) Peer {
	if known, ok := c.(interface{ Peer() Peer }); ok {
		return known.Peer()
	}
	return Peer{Doubt: "nobody has asked who calls"}
}

// Credentials prove who this process is, and tell who others are. Safe for
// concurrent use.
type Credentials interface {
	// Connect shakes hands with a node over a connection that this process has
	// opened, until ctx ends. The error is a *DeniedError if the handshake was
	// refused by either end: then a new one will be, too. The connection is closed
	// then.
	Connect(ctx context.Context, conn net.Conn) (*Conn, error)
	// Accept shakes hands over a connection that was opened to this node, within
	// its deadline. A caller who proves nothing is a Stranger, whom the protocol has
	// to refuse: in TLS 1.3 a caller would hear of an alert only when it has sent its
	// request, and could not know that nothing was done (G6). The error is a
	// tls.RecordHeaderError if the caller does not speak TLS. The connection stays
	// open after an error.
	Accept(conn net.Conn) (*Conn, error)
}

// DeniedError says why two processes do not talk to each other.
type DeniedError struct{ Reason string }

// Error implements error.
func (e *DeniedError) Error() string { return e.Reason }
