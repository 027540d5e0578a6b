// Package secure authenticates and encrypts the connections of nodes and clients with mutual TLS 1.3.
//
// Most programs only need to fill in the Secret or the TLS field of raftlease.Config and client.Config.
// Call [New] and [For] to generate secrets, or [Files] to load certificates.
//
// # Roles
//
// A [Peer] is the process at the other end of a connection. Its credentials give it a [Role]: [Client],
// [Operator] or [Member]. A peer without valid credentials is a [Stranger].
//
// # Shared secrets
//
// [New] generates the node secret, which all nodes of a cluster share. [For] derives client and
// operator secrets from it, and [PEM] exports those for other TLS clients, such as curl. [ReadPrivate]
// reads a secret from a file, and [Hide] redacts secrets in a message.
//
// Key pairs are derived from the secret: one that all nodes serve with, one for each role and one for
// each named client. Each side presents its key in a self-signed certificate and compares the peer's
// key with the one that it expects; a client's name only selects that key. The TLS handshake proves
// possession of the private key. Dates and issuers are ignored, so there is no certificate authority
// (CA) and clocks need not be synchronized.
//
// # Certificates
//
// With an existing public key infrastructure, use certificates instead of a secret. [Files] loads and
// reloads them, and [Certificates] describes the names that they must contain.
//
// # Errors
//
// A [ConfigError] reports an invalid secret or TLS configuration, and a [DeniedError] a rejected
// handshake. [ErrNoSecret] reports an attempt to rotate a secret that was never set.
//
// # Guarantees
//
//   - An attacker cannot intercept a connection, even by replaying recorded traffic. Every connection
//     has its own key exchange, and sessions are never resumed.
//   - A client or operator secret cannot impersonate a node, as either server or caller.
//   - A caller that does not know the secret costs a node only the parsing of a ClientHello, unless it
//     has observed a valid one.
//
// # What is not guaranteed
//
// The server name in a ClientHello is not encrypted. An attacker that replays it receives the nodes'
// public key, but remains unauthenticated.
//
// Credentials prove a role and, for a named client, its name. They do not distinguish operators from
// each other, or members unless their certificates name a node. Anyone who has the node secret fully
// controls the cluster until that secret is replaced. A secret must be random, because a recorded
// connection allows offline guessing.
//
// # Plumbing
//
// The remaining names connect the packages of this module, and applications rarely need them:
//
//   - Creating credentials: [Choose], [ForNode], [ForClient], [NewCertificates], [OfNode], [Replace].
//   - Handshakes: [Credentials], [Secrets], [Conn], [PeerOf], [NodeOf].
//   - Validation: [Loopback], [IsName], [WantName].
//   - Messages for a peer when only one side uses TLS: [PlainRefusal], [PlainHTTP2], [NotEncrypted].
package secure

import (
	"context"
	"fmt"
	"net"
	"regexp"
)

// Role is the level of access that a peer has authenticated for. Roles are ordered: each has all the
// permissions of the lower ones.
type Role uint8

// The roles, from the least to the most privileged.
const (
	Stranger Role = iota // is an unauthenticated peer, and may call nothing
	Client               // may acquire and read leases
	Operator             // may also administer the cluster and break other owners' grants
	Member               // is a node, and is fully trusted
)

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

// Loopback reports whether addr (host:port) is reachable only from this machine. It resolves no names:
// any name other than localhost counts as public, because its address can change. It is plumbing for
// configuration checks.
func Loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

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

// Credentials authenticate this process to its peers, and its peers to this process. [Secrets] and
// [Certificates] implement the interface. Implementations are safe for concurrent use.
//
// It is plumbing: nodes and clients create their Credentials from their configuration.
type Credentials interface {
	// Connect performs the client side of the handshake on conn, which this process has dialed to a
	// node. It gives up when ctx ends, and closes conn on any error. The error is a *DeniedError if
	// either side rejected the handshake; a retry with the same credentials will fail too.
	Connect(ctx context.Context, conn net.Conn) (*Conn, error)
	// Accept performs the server side of the handshake on conn, within the deadline of conn. It leaves
	// conn open on error. The error is a tls.RecordHeaderError if the caller does not use TLS.
	//
	// A caller without a valid certificate completes the handshake as a Stranger, and the application
	// protocol must reject it. A TLS 1.3 client would see an alert only after sending its request, and
	// could not know that the request was not executed.
	Accept(conn net.Conn) (*Conn, error)
}

// DeniedError reports that one side of a connection rejected the other's credentials, or that only one
// side uses TLS. Reason is a human-readable explanation.
type DeniedError struct{ Reason string }

// Error returns e.Reason.
func (e *DeniedError) Error() string {
	if e.Reason == NotEncrypted { // the constant's value is part of the API, so it is reworded here
		return "the server does not encrypt: it has no credentials, or is not a raftlease node"
	}
	return e.Reason
}
