package secure

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Certificates implements [Credentials] with X.509 certificates from a trusted CA. It is safe for
// concurrent use.
//
// A DNS name in the certificate determines the role. If the ServerName of the TLS configuration is
// leases.example, the names are:
//
//	leases.example              a node
//	operator.leases.example     an operator
//	client.leases.example       a client without a name
//	NAME.client.leases.example  the client NAME (the first, if there are several)
//
// A wildcard name grants no role. The certificate must be valid according to the verifier's clock.
//
// A node's certificate that has the URI raftlease://leases.example/node/ID is valid only for the node
// with that ID. Without such a URI it is valid for any node.
type Certificates struct {
	config func() (*tls.Config, error)
	warn   func(error)
	expiry atomic.Pointer[expiry] // cached by Validity

	mu   sync.Mutex
	told string // the last warning
}

var _ Credentials = (*Certificates)(nil)

// NewCertificates returns credentials that call config for each new connection. It also calls config
// once itself, and returns an error if the result is unusable. It is plumbing: nodes and clients call
// it for their TLS setting.
//
// The configuration needs a ServerName, a certificate, and RootCAs or ClientCAs; if only one of those
// pools is set, it serves as both. InsecureSkipVerify is rejected. Settings for TLS versions, session
// tickets and ClientAuth are ignored.
//
// If config returns both a configuration and an error, the configuration is used and the error is
// passed to warn, unless it repeats the previous one. warn may be nil.
func NewCertificates(config func() (*tls.Config, error), warn func(error)) (*Certificates, error) {
	c := &Certificates{config: config, warn: warn}
	_, err := c.current()
	return c, err
}

// current returns a configuration of its own for one connection.
func (c *Certificates) current() (*tls.Config, error) {
	given, err := c.config()
	if given == nil {
		return nil, cmp.Or(err, errors.New("the TLS function returned no configuration"))
	}
	c.report(err)
	return complete(given)
}

// mayDial returns an error if c has a certificate only for those who dial it.
func (c *Certificates) mayDial() error {
	cfg, err := c.current()
	if err == nil && len(cfg.Certificates) == 0 && cfg.GetClientCertificate == nil {
		return errors.New("GetCertificate is used only by servers: set Certificates or GetClientCertificate")
	}
	return err
}

// complete returns a copy of given as it is used, or what it lacks.
func complete(given *tls.Config) (*tls.Config, error) {
	cfg := given.Clone()
	if cfg.RootCAs == nil {
		cfg.RootCAs = cfg.ClientCAs
	}
	if cfg.ClientCAs == nil {
		cfg.ClientCAs = cfg.RootCAs
	}
	switch {
	case cfg.ServerName == "":
		return nil, errors.New("ServerName is empty: want the DNS name in the certificates of all nodes, such as leases.example")
	case cfg.RootCAs == nil:
		return nil, errors.New("RootCAs is empty: want the CA that issues the certificates of this cluster")
	case cfg.InsecureSkipVerify:
		return nil, errors.New("InsecureSkipVerify is set, which would let any server impersonate a node: unset it")
	case len(cfg.Certificates) == 0 && cfg.GetCertificate == nil && cfg.GetClientCertificate == nil:
		return nil, errors.New("no certificate is configured: set Certificates")
	}
	cfg.MinVersion, cfg.MaxVersion = tls.VersionTLS13, 0
	cfg.SessionTicketsDisabled, cfg.ClientSessionCache = true, nil
	cfg.GetConfigForClient = nil
	return cfg, nil
}

func (c *Certificates) report(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	c.mu.Lock()
	news := text != c.told
	c.told = text
	c.mu.Unlock()
	if news && err != nil && c.warn != nil {
		c.warn(err)
	}
}

// Connect implements [Credentials]. The node's certificate must have the configured ServerName, and not
// only through a wildcard.
func (c *Certificates) Connect(ctx context.Context, conn net.Conn) (*Conn, error) {
	cfg, err := c.current()
	if err != nil {
		conn.Close()
		return nil, err
	}
	cfg.NextProtos = nil
	raw := &bounded{Conn: conn, left: maxHandshake}
	t := tls.Client(raw, cfg)
	if err := raw.finish(t.HandshakeContext(ctx)); err != nil {
		conn.Close()
		if bad := (*tls.CertificateVerificationError)(nil); errors.As(err, &bad) {
			err = &DeniedError{"cannot verify the server's certificate: " + reason(bad.Err)}
		}
		return nil, err
	}
	if !named(shown(t.ConnectionState()), cfg.ServerName) {
		conn.Close()
		return nil, &DeniedError{"the server's certificate matches " + cfg.ServerName + " only through a wildcard, want that exact DNS name"}
	}
	return &Conn{Conn: t, raw: conn, peer: Peer{Role: Member, Node: nodeIn(shown(t.ConnectionState()), cfg.ServerName)}}, nil
}

// Accept implements [Credentials]. The caller's certificate determines its role.
func (c *Certificates) Accept(conn net.Conn) (*Conn, error) {
	cfg, err := c.current()
	if err != nil {
		return nil, err
	}
	cfg.ClientAuth = tls.RequestClientCert
	believed := cfg.ClientCAs
	cfg.ClientCAs = nil // else the caller is sent the names of all of them, 17 KB for those that a system believes
	cfg.NextProtos = []string{"h2", "http/1.1"}
	raw := &bounded{Conn: conn, left: maxHandshake}
	t := tls.Server(raw, cfg)
	if err := t.Handshake(); err != nil {
		return nil, err
	}
	raw.left = -1
	return &Conn{Conn: t, raw: conn, peer: peer(cfg, believed, t.ConnectionState().PeerCertificates)}, nil
}

// reason is why a certificate is not believed. It stays the same until that changes, so
// that it is logged once: x509 names the time of day.
func reason(err error) string {
	if bad, ok := errors.AsType[x509.CertificateInvalidError](err); ok && bad.Reason == x509.Expired {
		return fmt.Sprintf("the certificate is not valid now by this machine's clock (expired or not yet valid): it is valid from %s to %s",
			bad.Cert.NotBefore.Format(time.RFC3339), bad.Cert.NotAfter.Format(time.RFC3339))
	}
	return err.Error()
}

// named reports whether c has this name in full: one for *.example is no operator's.
func named(c *x509.Certificate, name string) bool {
	full := *c // which connections share
	full.DNSNames = slices.DeleteFunc(slices.Clone(c.DNSNames), func(n string) bool { return strings.HasPrefix(n, "*") })
	return full.VerifyHostname(name) == nil
}

// nodeIn returns the id of the node that c names, "" for none. A URI with a mistake is returned whole,
// which is no node's id: it must not make a certificate good for all of them.
func nodeIn(c *x509.Certificate, serverName string) string {
	for _, u := range c.URIs {
		if u.Scheme != "raftlease" {
			continue
		}
		if id, ok := strings.CutPrefix(u.Path, "/node/"); ok && id != "" && strings.EqualFold(u.Host, serverName) {
			return id
		}
		return u.String()
	}
	return ""
}

// verify returns why the first certificate of chain is not one for this use by an authority that is believed.
func verify(cfg *tls.Config, believed *x509.CertPool, chain []*x509.Certificate, use x509.ExtKeyUsage) error {
	o := x509.VerifyOptions{Roots: believed, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{use}}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	if cfg.Time != nil {
		o.CurrentTime = cfg.Time()
	}
	_, err := chain[0].Verify(o)
	return err
}

// peer returns who has shown these certificates, its own first.
func peer(cfg *tls.Config, believed *x509.CertPool, chain []*x509.Certificate) Peer {
	if len(chain) == 0 {
		return Peer{Doubt: "it presented no certificate"}
	}
	own := chain[0]
	if err := verify(cfg, believed, chain, x509.ExtKeyUsageAny); err != nil {
		return Peer{Doubt: reason(err)}
	}
	if named(own, cfg.ServerName) {
		return Peer{Role: Member, Node: nodeIn(own, cfg.ServerName)}
	}
	if named(own, "operator."+cfg.ServerName) {
		return Peer{Role: Operator}
	}
	for _, dns := range own.DNSNames {
		name, of := strings.CutSuffix(strings.ToLower(dns), strings.ToLower(".client."+cfg.ServerName))
		if of && IsName(name) {
			return Peer{Role: Client, Name: name}
		}
	}
	if named(own, "client."+cfg.ServerName) {
		return Peer{Role: Client}
	}
	return Peer{Doubt: "its certificate has none of the DNS names " + cfg.ServerName + ", operator." + cfg.ServerName + ", client." + cfg.ServerName}
}
