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
	raw   net.Conn
	peer  Peer
	ended func() // nil for none
}

// Peer returns the authenticated identity of the other end.
func (c *Conn) Peer() Peer { return c.peer }

// Close closes the underlying connection without sending a TLS close_notify alert, which can block for
// 5 s if the peer is not reading. All raftlease protocols frame their messages, so they detect
// truncation without it.
func (c *Conn) Close() error {
	if c.ended != nil {
		c.ended()
	}
	return c.raw.Close()
}

// maxHandshake is the most bytes of a handshake that are read from the other side.
// Go takes a certificate of 256 KiB, which costs milliseconds to parse.
const maxHandshake = 16 << 10

var errHandshakeSize error = &DeniedError{"the peer's TLS handshake exceeds 16 KiB: shorten its certificate chain"}

// bounded is a connection during its handshake.
type bounded struct {
	net.Conn
	left int // bytes that may be read; negative for any number
}

// Read implements net.Conn.
func (b *bounded) Read(p []byte) (int, error) {
	if b.left < 0 {
		return b.Conn.Read(p)
	}
	if b.left == 0 {
		return 0, errHandshakeSize
	}
	n, err := b.Conn.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}

// finish ends the handshake on b, and says what its error means to the dialler.
func (b *bounded) finish(err error) error {
	var plain tls.RecordHeaderError
	var denied *DeniedError
	switch {
	case err == nil:
		b.left = -1
		return nil
	case errors.As(err, &denied):
		return denied
	case errors.As(err, &plain):
		return &DeniedError{NotEncrypted}
	case strings.Contains(err.Error(), "remote error: tls"): // Go has no type for it
		return &DeniedError{"the server rejected the TLS handshake, probably because it has another secret (" + err.Error() + ")"}
	}
	return err
}

// common is what all TLS configurations have here.
func common() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// A resumed connection would prove nothing anew.
		SessionTicketsDisabled: true,
	}
}

// shown returns the certificate that the other end has shown, nil for none.
func shown(s tls.ConnectionState) *x509.Certificate {
	if len(s.PeerCertificates) == 0 {
		return nil
	}
	return s.PeerCertificates[0]
}
