package secure

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"sync/atomic"
)

// OfNode returns config for the node with this id. A certificate that others would not take for that
// node's is an error, beside the last configuration that had a good one: the node would go on over
// its open connections, and drop out days later. Only the first of tls.Config.Certificates is
// looked at, with which a node dials; none from a callback. Nil for nil.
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

// fitsNode returns why a member with the configuration cfg would not take its certificate for that of node id.
func fitsNode(cfg *tls.Config, id string) error {
	chain, believed := ownChain(cfg), cmp.Or(cfg.ClientCAs, cfg.RootCAs)
	if len(chain) == 0 || believed == nil || cfg.ServerName == "" { // Certificates.current tells
		return nil
	}
	if !named(chain[0], cfg.ServerName) {
		return fmt.Errorf("the certificate has the DNS names %q, and that of a node needs %q", chain[0].DNSNames, cfg.ServerName)
	}
	switch p := peer(cfg, believed, chain); {
	case p.Role != Member:
		return fmt.Errorf("the certificate proves nothing to who believes the authorities of this node: %s", p.Doubt)
	case p.Node != "" && p.Node != id:
		return fmt.Errorf("the certificate is that of node %q, and this is %q: take that id, or a certificate with the URI raftlease://%s/node/%s",
			p.Node, id, cfg.ServerName, id)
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
	if chain := ownChain(cfg); len(chain) > 0 {
		return nodeIn(chain[0], cfg.ServerName)
	}
	return ""
}

// ownChain returns the first certificate of cfg and those behind it; nil for none, or if they cannot be read.
func ownChain(cfg *tls.Config) []*x509.Certificate {
	if len(cfg.Certificates) == 0 {
		return nil
	}
	chain, _ := x509.ParseCertificates(slices.Concat(cfg.Certificates[0].Certificate...)) // a handshake says why
	return chain
}
