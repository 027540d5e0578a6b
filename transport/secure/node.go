package secure

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"sync/atomic"
)

// OfNode returns config for the node with this id. A certificate that others would not take for that
// node's is an error, beside the last configuration that had a good one: the node would go on over
// its open connections, and drop out days later. A certificate from a callback of tls.Config is not
// looked at. Nil for nil.
func OfNode(id string, config func() (*tls.Config, error)) func() (*tls.Config, error) {
	if config == nil {
		return nil
	}
	var good atomic.Pointer[tls.Config]
	return func() (*tls.Config, error) {
		cfg, err := config()
		if cfg == nil {
			return nil, err
		}
		if unfit := fitsNode(cfg, id); unfit != nil {
			return good.Load(), unfit
		}
		good.Store(cfg)
		return cfg, err
	}
}

// fitsNode returns why the certificates of cfg are not those of the node with this id.
func fitsNode(cfg *tls.Config, id string) error {
	own := leaves(cfg)
	if len(own) == 0 || cfg.GetCertificate != nil {
		return nil
	}
	i := slices.IndexFunc(own, func(c *x509.Certificate) bool { return named(c, cfg.ServerName) })
	if i < 0 {
		return fmt.Errorf("the certificate has the DNS names %q, and that of a node needs %q", own[0].DNSNames, cfg.ServerName)
	}
	if other := nodeIn(own[i], cfg.ServerName); other != "" && other != id {
		return fmt.Errorf("the certificate is that of node %q, and this is %q: take that id, or a certificate with the URI raftlease://%s/node/%s",
			other, id, cfg.ServerName, id)
	}
	return nil
}

// NodeOf returns the id of the node that the own certificate of c names at the moment. It is ""
// for none, for a secret, and for a certificate that only a callback of tls.Config knows.
func NodeOf(c Credentials) string {
	certificates, ok := c.(*Certificates)
	if !ok {
		return ""
	}
	cfg, err := certificates.current()
	if err != nil {
		return ""
	}
	for _, own := range leaves(cfg) {
		if named(own, cfg.ServerName) {
			return nodeIn(own, cfg.ServerName)
		}
	}
	return ""
}

// leaves returns the own certificates of cfg that can be read.
func leaves(cfg *tls.Config) (all []*x509.Certificate) {
	for _, c := range cfg.Certificates {
		if c.Leaf == nil && len(c.Certificate) > 0 {
			c.Leaf, _ = x509.ParseCertificate(c.Certificate[0]) // nil then, and the handshake says why
		}
		if c.Leaf != nil {
			all = append(all, c.Leaf)
		}
	}
	return all
}
