package secure

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
)

// maxChain leaves room for the rest of a handshake.
const maxChain = maxHandshake - 3<<10

// OfNode wraps config with a check that other members would accept its certificate for the node with
// the given ID. If they would not, the wrapper returns an error together with the last configuration
// that passed, if any. Without this check, a node with a bad certificate would keep working over its
// open connections and drop out days later.
//
// Certificates that come from a callback of [tls.Config] are not checked. OfNode returns nil if config
// is nil. It is plumbing for raftlease.Open.
func OfNode(id string, config func() (*tls.Config, error)) func() (*tls.Config, error) {
	if config == nil {
		return nil
	}
	var good atomic.Pointer[tls.Config]
	return func() (*tls.Config, error) {
		cfg, err := config()
		if cfg == nil || cfg == good.Load() {
			return cfg, err
		}
		if unfit := fitsNode(cfg, id); unfit != nil {
			return good.Load(), unfit
		}
		good.Store(cfg)
		return cfg, err
	}
}

// fitsNode returns why a member with the configuration given would not take its owner for node id, when it
// is dialled or when it dials.
func fitsNode(given *tls.Config, id string) error {
	cfg, err := complete(given)
	switch {
	case err != nil:
		return err
	case len(cfg.Certificates) == 0 && (cfg.GetCertificate == nil || cfg.GetClientCertificate == nil):
		return errors.New("a node is both a TLS client and a TLS server: set Certificates, or both GetCertificate and GetClientCertificate")
	case len(cfg.Certificates) == 0:
		return nil
	}
	if cfg.GetClientCertificate == nil {
		if err := provesNode(cfg, cfg.Certificates[0], cfg.ClientCAs, x509.ExtKeyUsageAny, id); err != nil {
			return err
		}
	}
	if cfg.GetCertificate != nil {
		return nil
	}
	answers := slices.IndexFunc(cfg.Certificates, func(c tls.Certificate) bool { // as crypto/tls chooses
		chain, _ := chainOf(c)
		return len(chain) > 0 && chain[0].VerifyHostname(cfg.ServerName) == nil
	})
	return provesNode(cfg, cfg.Certificates[max(answers, 0)], cfg.RootCAs, x509.ExtKeyUsageServerAuth, id)
}

// provesNode returns why c is not a certificate of node id for this use.
func provesNode(cfg *tls.Config, c tls.Certificate, believed *x509.CertPool, use x509.ExtKeyUsage, id string) error {
	chain, err := chainOf(c)
	if err != nil {
		return fmt.Errorf("parse the certificate chain: %w", err)
	}
	if n := len(slices.Concat(c.Certificate...)); n > maxChain {
		return fmt.Errorf("the certificate chain has %d bytes, want at most %d", n, maxChain)
	}
	key, signs := c.PrivateKey.(crypto.Signer)
	if own, is := chain[0].PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !signs || is && !own.Equal(key.Public()) {
		return errors.New("the private key does not match the certificate")
	}
	if !named(chain[0], cfg.ServerName) {
		return fmt.Errorf("the certificate has the DNS names %q, but a node's certificate needs %q", chain[0].DNSNames, cfg.ServerName)
	}
	err = verify(cfg, believed, chain, use)
	if bad, is := errors.AsType[x509.CertificateInvalidError](err); is && bad.Reason == x509.IncompatibleUsage {
		return errors.New("the certificate lacks the extended key usage serverAuth, which a node's certificate needs")
	} else if err != nil {
		return fmt.Errorf("cannot verify the certificate with this node's trusted CAs: %s", reason(err))
	}
	if node := nodeIn(chain[0], cfg.ServerName); node != "" && node != id {
		return fmt.Errorf("the certificate was issued for node %q, but this node's ID is %q: use that ID, or a certificate with the URI raftlease://%s/node/%s",
			node, id, cfg.ServerName, id)
	}
	return nil
}

// NodeOf returns the node ID in the current certificate of c. It returns "" if the certificate names no
// node, if it comes from a callback of [tls.Config], or if c does not use certificates. It is plumbing
// for nodes.
func NodeOf(c Credentials) string {
	certificates, ok := c.(*Certificates)
	if !ok {
		return ""
	}
	cfg, err := certificates.current()
	if err != nil || len(cfg.Certificates) == 0 {
		return ""
	}
	chain, err := chainOf(cfg.Certificates[0])
	if err != nil {
		return ""
	}
	return nodeIn(chain[0], cfg.ServerName)
}

// chainOf returns c and the certificates behind it: at least one, or an error.
func chainOf(c tls.Certificate) ([]*x509.Certificate, error) {
	chain, err := x509.ParseCertificates(slices.Concat(c.Certificate...))
	if err == nil && len(chain) == 0 {
		err = errors.New("the chain is empty")
	}
	return chain, err
}
