package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
)

// Conn is a TLS connection that has completed its handshake. It is plumbing: [Credentials] return it.
type Conn struct {
	*tls.Conn
	raw     net.Conn
	peer    Peer
	onClose func() // may be nil
}

// Peer returns the authenticated identity of the other end.
func (c *Conn) Peer() Peer { return c.peer }

// Close closes the underlying connection without sending a TLS close_notify alert, which can block for
// 5 s if the peer is not reading. All raftlease protocols frame their messages, so they detect
// truncation without it.
func (c *Conn) Close() error {
	if c.onClose != nil {
		c.onClose()
	}
	return c.raw.Close()
}

// maxHandshakeSize limits the bytes that are read from the peer during a handshake. Go would accept a certificate
// of 256 KiB, which takes milliseconds to parse.
const maxHandshakeSize = 16 << 10

var errHandshakeSize error = &DeniedError{"the peer's TLS handshake exceeds 16 KiB: shorten its certificate chain"}

// limitedConn limits the input of a connection during its handshake.
type limitedConn struct {
	net.Conn
	remaining int // bytes that may still be read; negative for no limit
}

// Read implements net.Conn.
func (b *limitedConn) Read(p []byte) (int, error) {
	if b.remaining < 0 {
		return b.Conn.Read(p)
	}
	if b.remaining == 0 {
		return 0, errHandshakeSize
	}
	n, err := b.Conn.Read(p[:min(len(p), b.remaining)])
	b.remaining -= n
	return n, err
}

// finishHandshake takes the result of a TLS handshake. On success it removes the read limit. On failure it returns err,
// converted to a *DeniedError if either side rejected the handshake.
func (b *limitedConn) finishHandshake(err error) error {
	var plain tls.RecordHeaderError
	var denied *DeniedError
	switch {
	case err == nil:
		b.remaining = -1
		return nil
	case errors.As(err, &denied):
		return denied
	case errors.As(err, &plain):
		return &DeniedError{NotEncrypted}
	case strings.Contains(err.Error(), "remote error: tls"): // crypto/tls has no exported type for a received alert
		return &DeniedError{"the server rejected the TLS handshake, probably because it has another secret (" + err.Error() + ")"}
	}
	return err
}

// baseTLSConfig returns the settings that all connections with a shared secret use.
func baseTLSConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// A resumed session would skip authentication.
		SessionTicketsDisabled: true,
	}
}

// peerCertificate returns the certificate that the peer has presented, or nil.
func peerCertificate(s tls.ConnectionState) *x509.Certificate {
	if len(s.PeerCertificates) == 0 {
		return nil
	}
	return s.PeerCertificates[0]
}
