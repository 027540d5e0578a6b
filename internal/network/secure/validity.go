package secure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// Validity returns the validity period of the certificate whose expiry will first make peers reject c. That is c's own
// certificate, an intermediate certificate or the trusted CA's certificate. Validity notices replaced files without a
// handshake, and verifies the chain again only when it has changed.
//
// Both times are zero if c does not use certificates, or takes them from a callback of [tls.Config].
// Validity is plumbing for the status of a node.
func Validity(c Credentials) (notBefore, notAfter time.Time) {
	certificates, ok := c.(*Certificates)
	if !ok {
		return time.Time{}, time.Time{}
	}
	cfg, err := certificates.currentConfig()
	if err != nil || len(cfg.Certificates) == 0 {
		return time.Time{}, time.Time{}
	}
	own := slices.IndexFunc(cfg.Certificates, func(c tls.Certificate) bool {
		return c.Leaf != nil && hasExactName(c.Leaf, cfg.ServerName)
	})
	pair := cfg.Certificates[max(own, 0)]
	der := slices.Concat(pair.Certificate...)
	cached := certificates.expiry.Load()
	if cached == nil || cached.roots != cfg.RootCAs || !bytes.Equal(cached.chain, der) {
		chain, err := parseChain(pair)
		if err != nil {
			return time.Time{}, time.Time{}
		}
		cached = &expiryCache{chain: der, roots: cfg.RootCAs, firstToExpire: firstToExpire(chain, cfg.RootCAs)}
		certificates.expiry.Store(cached)
	}
	return cached.firstToExpire.NotBefore, cached.firstToExpire.NotAfter
}

// expiryCache is the result of firstToExpire, with its arguments.
type expiryCache struct {
	chain         []byte
	roots         *x509.CertPool
	firstToExpire *x509.Certificate
}

// firstToExpire returns the certificate that expires first on the verification path from chain[0] to one of roots. If
// there are several paths, it uses the path that stays valid longest.
func firstToExpire(chain []*x509.Certificate, roots *x509.CertPool) *x509.Certificate {
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	paths, err := chain[0].Verify(o)
	if err != nil { // a certificate may have expired already, so verify at the time of issue
		o.CurrentTime = chain[0].NotBefore
		paths, err = chain[0].Verify(o)
	}
	if err != nil {
		paths = [][]*x509.Certificate{chain}
	}
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	var limits []*x509.Certificate
	for _, path := range paths {
		limits = append(limits, slices.MinFunc(path, byExpiry))
	}
	return slices.MaxFunc(limits, byExpiry)
}
