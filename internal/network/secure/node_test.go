package secure

import (
	"crypto/tls"
	"crypto/x509"
	"net/url"
	"strings"
	"testing"
)

// A node keeps its last good configuration when members would reject the new one, in either direction.
func TestOfNode(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	name := ca.config().ServerName
	good := ca.config(name)
	withCert := func(c *x509.Certificate) func(*tls.Config) {
		c.DNSNames = []string{name}
		return func(cfg *tls.Config) { cfg.Certificates = []tls.Certificate{ca.issue(c)} }
	}
	for _, c := range []struct {
		change func(*tls.Config)
		want   string
	}{
		{withCert(&x509.Certificate{}), ""},
		{withCert(&x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}), "serverAuth"},
		{withCert(&x509.Certificate{URIs: []*url.URL{{Scheme: "raftlease", Host: name, Path: "/node/b"}}}), `node "b"`},
		{func(cfg *tls.Config) {
			cfg.Certificates[0].Certificate = append(cfg.Certificates[0].Certificate, []byte("x"))
		}, "parse the certificate chain"},
		{func(cfg *tls.Config) { cfg.Certificates[0].Certificate = nil }, "parse the certificate chain"},
		{func(cfg *tls.Config) { cfg.RootCAs, cfg.ClientCAs = other.config().RootCAs, good.RootCAs }, "cannot verify the certificate"},
		{func(cfg *tls.Config) { cfg.ClientCAs = other.config().RootCAs }, "cannot verify the certificate"},
		{func(cfg *tls.Config) { cfg.RootCAs, cfg.ClientCAs = nil, nil }, "RootCAs is empty"},
		{func(cfg *tls.Config) { cfg.Certificates[0].PrivateKey = good.Certificates[0].PrivateKey }, "private key"},
		{withCert(&x509.Certificate{EmailAddresses: []string{strings.Repeat("x", maxChainSize) + "@example"}}), "bytes"},
		{func(cfg *tls.Config) {
			cfg.Certificates, cfg.GetCertificate = nil, func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &good.Certificates[0], nil }
		}, "both"},
		{func(cfg *tls.Config) { cfg.Certificates = nil }, "no certificate"},
		{func(cfg *tls.Config) {
			cfg.Certificates = append(other.config("web.example").Certificates, cfg.Certificates...)
		}, "web.example"},
		{func(cfg *tls.Config) {
			cfg.Certificates = append(other.config("web.example").Certificates, cfg.Certificates...)
			cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cfg.Certificates[1], nil }
		}, ""},
	} {
		now := good
		config := OfNode("a", func() (*tls.Config, error) { return now, nil })
		if _, err := config(); err != nil {
			t.Fatal(err)
		}
		now = ca.config(name)
		c.change(now)
		switch got, err := config(); {
		case c.want == "" && (got != now || err != nil):
			t.Errorf("a valid configuration is rejected: %v", err)
		case c.want != "" && (got != good || err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("got %v, and kept the good one: %v; want %q", err, got == good, c.want)
		}
	}
}

func TestChoose_AClientNeedsACertificateToDial(t *testing.T) {
	cfg := &tls.Config{ServerName: "leases.example", RootCAs: x509.NewCertPool(), GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, nil }}
	if _, err := Choose(false, "", func() (*tls.Config, error) { return cfg, nil }, nil); err == nil || !strings.Contains(err.Error(), "GetClientCertificate") {
		t.Errorf("got %v, want what to set", err)
	}
}
