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
	expiry atomic.Pointer[expiryCache] // cached by Validity
	recent atomic.Pointer[timedConfig] // cached by recentConfig

	mu          sync.Mutex
	lastWarning string
}

var _ Credentials = (*Certificates)(nil)

// NewCertificates returns credentials that call config for each new connection, and up to once a second
// to check the open ones, which they close if a certificate is no longer trusted. It also calls config once
// itself, and returns an error if the result is unusable. It is plumbing: nodes and clients call
// it for their TLS setting.
//
// The configuration needs a ServerName, a certificate, and RootCAs or ClientCAs; if only one of those
// pools is set, it serves as both. InsecureSkipVerify is rejected. Settings for TLS versions, session
// tickets, ClientAuth and GetConfigForClient are ignored.
//
// On a node, VerifyPeerCertificate and VerifyConnection get the verified chains of every caller with a
// trusted certificate, including clients and operators, and their error ends the handshake. They are
// not called for any other caller, which is a [Stranger].
//
// If config returns both a configuration and an error, the configuration is used and the error is
// passed to warn, unless it repeats the previous one. warn may be nil.
func NewCertificates(config func() (*tls.Config, error), warn func(error)) (*Certificates, error) {
	c := &Certificates{config: config, warn: warn}
	_, err := c.currentConfig()
	return c, err
}

// currentConfig returns a private copy of the configuration, for one connection.
func (c *Certificates) currentConfig() (*tls.Config, error) {
	given, err := c.config()
	if given == nil {
		return nil, cmp.Or(err, errors.New("the TLS function returned no configuration"))
	}
	c.warnOnce(err)
	return completeConfig(given)
}

// checkCanDial returns an error if c has no certificate for the client side of a handshake.
func (c *Certificates) checkCanDial() error {
	cfg, err := c.currentConfig()
	if err == nil && len(cfg.Certificates) == 0 && cfg.GetClientCertificate == nil {
		return errors.New("GetCertificate is used only by servers: set Certificates or GetClientCertificate")
	}
	return err
}

// completeConfig returns a copy of given with defaults and mandatory settings, or an error for an invalid setting.
func completeConfig(given *tls.Config) (*tls.Config, error) {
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

func (c *Certificates) warnOnce(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	c.mu.Lock()
	changed := text != c.lastWarning
	c.lastWarning = text
	c.mu.Unlock()
	if changed && err != nil && c.warn != nil {
		c.warn(err)
	}
}

// Connect implements [Credentials]. The node's certificate must have the configured ServerName, and not
// only through a wildcard.
func (c *Certificates) Connect(ctx context.Context, conn net.Conn) (*Conn, error) {
	cfg, err := c.currentConfig()
	if err != nil {
		conn.Close()
		return nil, err
	}
	cfg.NextProtos = nil
	raw := &limitedConn{Conn: conn, remaining: maxHandshakeSize}
	t := tls.Client(raw, cfg)
	if err := raw.finishHandshake(t.HandshakeContext(ctx)); err != nil {
		conn.Close()
		if bad := (*tls.CertificateVerificationError)(nil); errors.As(err, &bad) {
			err = &DeniedError{"cannot verify the server's certificate: " + describeVerifyError(bad.Err)}
		}
		return nil, err
	}
	if !hasExactName(peerCertificate(t.ConnectionState()), cfg.ServerName) {
		conn.Close()
		return nil, &DeniedError{"the server's certificate matches " + cfg.ServerName + " only through a wildcard, want that exact DNS name"}
	}
	peer := Peer{Role: Member, Node: nodeIDIn(peerCertificate(t.ConnectionState()), cfg.ServerName)}
	return c.closeWhenUntrusted(&Conn{Conn: t, raw: conn, peer: peer}, cfg, func(cfg *tls.Config) *x509.CertPool { return cfg.RootCAs }), nil
}

// Accept implements [Credentials]. The caller's certificate determines its role.
func (c *Certificates) Accept(conn net.Conn) (*Conn, error) {
	cfg, err := c.currentConfig()
	if err != nil {
		return nil, err
	}
	cfg.ClientAuth = tls.RequestClientCert
	trusted := cfg.ClientCAs
	cfg.ClientCAs = nil // otherwise TLS sends the caller all CA names: 17 KB for a system's trust store
	cfg.NextProtos = []string{"h2", "http/1.1"}
	// VerifyConnection runs before TLS has checked that the caller has the certificate's key, so peer is valid only
	// after a successful handshake.
	var peer Peer
	given := cfg.Clone()
	cfg.VerifyPeerCertificate = nil
	cfg.VerifyConnection = func(state tls.ConnectionState) (err error) {
		peer, err = verifyCaller(given, trusted, state)
		return err
	}
	raw := &limitedConn{Conn: conn, remaining: maxHandshakeSize}
	t := tls.Server(raw, cfg)
	if err := t.Handshake(); err != nil {
		return nil, err
	}
	raw.remaining = -1
	return c.closeWhenUntrusted(&Conn{Conn: t, raw: conn, peer: peer}, cfg, func(cfg *tls.Config) *x509.CertPool { return cfg.ClientCAs }), nil
}

// verifyCaller identifies the caller of a handshake. Like tls.RequireAndVerifyClientCert, it calls the callbacks of cfg
// only for a trusted certificate, and with its chains. It returns their error.
func verifyCaller(cfg *tls.Config, trusted *x509.CertPool, state tls.ConnectionState) (_ Peer, err error) {
	chain := state.PeerCertificates
	if len(chain) == 0 {
		return Peer{Doubt: "it presented no certificate"}, nil
	}
	state.VerifiedChains, err = verifyChain(cfg, trusted, chain, x509.ExtKeyUsageAny)
	if err != nil {
		return Peer{Doubt: describeVerifyError(err)}, nil
	}
	if cfg.VerifyPeerCertificate != nil {
		var der [][]byte
		for _, c := range chain {
			der = append(der, c.Raw)
		}
		err = cfg.VerifyPeerCertificate(der, state.VerifiedChains)
	}
	if err == nil && cfg.VerifyConnection != nil {
		err = cfg.VerifyConnection(state)
	}
	return identifyPeer(cfg, chain[0]), err
}

// describeVerifyError returns why a certificate is not trusted. It omits the current time, which x509 includes, so
// that the text stays the same and is logged only once.
func describeVerifyError(err error) string {
	if bad, ok := errors.AsType[x509.CertificateInvalidError](err); ok && bad.Reason == x509.Expired {
		return fmt.Sprintf("the certificate is not valid now by this machine's clock (expired or not yet valid): it is valid from %s to %s",
			bad.Cert.NotBefore.Format(time.RFC3339), bad.Cert.NotAfter.Format(time.RFC3339))
	}
	// x509 drops the error of revocations.check if it has tried another chain after that.
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return err.Error() + ", or revoked"
	}
	return err.Error()
}

// hasExactName reports whether c has this DNS name, ignoring wildcard names. A certificate for *.example must not grant
// the operator role.
func hasExactName(c *x509.Certificate, name string) bool {
	exact := *c // a copy, because connections share c
	exact.DNSNames = slices.DeleteFunc(slices.Clone(c.DNSNames), func(n string) bool { return strings.HasPrefix(n, "*") })
	return exact.VerifyHostname(name) == nil
}

// nodeIDIn returns the node ID in the raftlease URI of c, or "" if c has no such URI. For a malformed URI it returns
// the whole URI, which matches no node's ID. Returning "" would let a typo make a certificate valid for all nodes.
func nodeIDIn(c *x509.Certificate, serverName string) string {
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

// verifyChain returns the verified chains, or an error unless chain[0] is valid for this use and issued by one of the trusted CAs.
func verifyChain(cfg *tls.Config, trusted *x509.CertPool, chain []*x509.Certificate, use x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	o := x509.VerifyOptions{Roots: trusted, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{use}}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	if cfg.Time != nil {
		o.CurrentTime = cfg.Time()
	}
	return chain[0].Verify(o)
}

// identifyPeer returns the identity of the peer that has the trusted certificate leaf.
func identifyPeer(cfg *tls.Config, leaf *x509.Certificate) Peer {
	if hasExactName(leaf, cfg.ServerName) {
		return Peer{Role: Member, Node: nodeIDIn(leaf, cfg.ServerName)}
	}
	if hasExactName(leaf, "operator."+cfg.ServerName) {
		return Peer{Role: Operator}
	}
	for _, dns := range leaf.DNSNames {
		name, isClient := strings.CutSuffix(strings.ToLower(dns), strings.ToLower(".client."+cfg.ServerName))
		if isClient && IsName(name) {
			return Peer{Role: Client, Name: name}
		}
	}
	if hasExactName(leaf, "client."+cfg.ServerName) {
		return Peer{Role: Client}
	}
	return Peer{Doubt: "its certificate has none of the DNS names " + cfg.ServerName + ", operator." + cfg.ServerName + ", client." + cfg.ServerName}
}
