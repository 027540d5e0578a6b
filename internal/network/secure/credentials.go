package secure

import (
	"context"
	"net"
)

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
