package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"
)

const serverName = "leases.example"

// authority issues certificates.
type authority struct {
	t    testing.TB
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t testing.TB) *authority {
	t.Helper()
	a := &authority{t: t}
	pair := a.issue(&x509.Certificate{Subject: pkix.Name{CommonName: "authority"}, IsCA: true, KeyUsage: x509.KeyUsageCertSign})
	a.cert, a.key = pair.Leaf, pair.PrivateKey.(*ecdsa.PrivateKey)
	return a
}

func (a *authority) issue(c *x509.Certificate) tls.Certificate {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	c.SerialNumber, c.BasicConstraintsValid = big.NewInt(1), true
	if c.NotAfter.IsZero() {
		c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	}
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	if err != nil {
		a.t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// config returns the configuration of a process whose certificate has these names.
func (a *authority) config(names ...string) *tls.Config {
	a.t.Helper()
	roots := x509.NewCertPool()
	roots.AddCert(a.cert)
	return &tls.Config{ServerName: serverName, RootCAs: roots, Certificates: []tls.Certificate{a.issue(&x509.Certificate{DNSNames: names})}}
}

func newCertificates(t testing.TB, cfg *tls.Config) *Certificates {
	t.Helper()
	c, err := NewCertificates(func() (*tls.Config, error) { return cfg, nil }, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCertificates_Roles(t *testing.T) {
	a := newAuthority(t)
	node := newCertificates(t, a.config(serverName))
	for name, role := range map[string]Role{
		serverName: Member, "operator." + serverName: Operator, "client." + serverName: Client,
		"other.example": Stranger, "client.other.example": Stranger, "example": Stranger,
		"*." + serverName: Stranger, "*.example": Stranger,
	} {
		m := handshake(t, newCertificates(t, a.config(name)), node)
		m.checkConnected(t, role)
		if p := m.node.Peer(); role == Stranger && !strings.Contains(p.Doubt, serverName) {
			t.Errorf("%s is unauthenticated because %q", name, p.Doubt)
		}
	}
}

// A user's code may take any name in a Peer for that of a client.
func TestCertificates_OperatorHasNoName(t *testing.T) {
	a := newAuthority(t)
	operator := a.config(serverName)
	certificate := &x509.Certificate{DNSNames: []string{"operator." + serverName}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	certificate.Subject.CommonName = "billing"
	operator.Certificates[0] = a.issue(certificate)
	m := handshake(t, newCertificates(t, operator), newCertificates(t, a.config(serverName)))
	if got := m.node.Peer(); got != (Peer{Role: Operator}) {
		t.Errorf("got %+v, want an operator without a name", got)
	}
}

func TestCertificates_RejectsUntrusted(t *testing.T) {
	a := newAuthority(t)
	expired := a.config(serverName)
	expired.Certificates[0] = a.issue(&x509.Certificate{DNSNames: []string{serverName}, NotAfter: time.Now().Add(-time.Minute), NotBefore: time.Now().Add(-time.Hour)})
	other := newAuthority(t).config(serverName)
	other.RootCAs = a.config().RootCAs
	for what, cfg := range map[string]*tls.Config{"expired": expired, "of another authority": other} {
		t.Run(what, func(t *testing.T) {
			m := handshake(t, newCertificates(t, cfg), newCertificates(t, a.config(serverName)))
			m.checkConnected(t, Stranger)
			back := handshake(t, newCertificates(t, a.config(serverName)), newCertificates(t, cfg))
			back.checkDenied(t)
			for _, why := range []string{m.node.Peer().Doubt, fmt.Sprint(back.callerErr)} {
				if strings.Contains(why, "current time") { // a changing text would be logged again every second
					t.Errorf("the reason changes with time: %s", why)
				}
			}
		})
	}
	t.Run("in a long chain", func(t *testing.T) {
		cfg := a.config(serverName)
		for range 50 {
			cfg.Certificates[0].Certificate = append(cfg.Certificates[0].Certificate, a.cert.Raw)
		}
		handshake(t, newCertificates(t, a.config(serverName)), newCertificates(t, cfg)).checkDenied(t)
	})
	t.Run("of a client, as a node's", func(t *testing.T) {
		handshake(t, newCertificates(t, a.config(serverName)), newCertificates(t, a.config("client."+serverName))).checkDenied(t)
	})
	t.Run("a wildcard, as a node's", func(t *testing.T) {
		handshake(t, newCertificates(t, a.config(serverName)), newCertificates(t, a.config("*.example"))).checkDenied(t)
	})
	t.Run("none", func(t *testing.T) {
		cfg := a.config()
		cfg.Certificates, cfg.GetClientCertificate = nil, func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &tls.Certificate{}, nil }
		handshake(t, newCertificates(t, cfg), newCertificates(t, a.config(serverName))).checkConnected(t, Stranger)
	})
}

// A configuration that uses the system's trust store has about 150 CAs.
func TestCertificates_ManyTrustedCAs(t *testing.T) {
	a := newAuthority(t)
	cfg := a.config(serverName)
	for i := range 150 {
		cfg.RootCAs.AddCert(a.issue(&x509.Certificate{IsCA: true, Subject: pkix.Name{CommonName: fmt.Sprintf("%060d", i), Organization: []string{strings.Repeat("x", 60)}}}).Leaf)
	}
	handshake(t, newCertificates(t, cfg), newCertificates(t, cfg)).checkConnected(t, Member)
}

func TestNewCertificates_RejectsInvalidConfig(t *testing.T) {
	a := newAuthority(t)
	for what, spoil := range map[string]func(*tls.Config){
		"ServerName":         func(c *tls.Config) { c.ServerName = "" },
		"RootCAs":            func(c *tls.Config) { c.RootCAs = nil },
		"InsecureSkipVerify": func(c *tls.Config) { c.InsecureSkipVerify = true },
		"Certificates":       func(c *tls.Config) { c.Certificates = nil },
	} {
		cfg := a.config(serverName)
		spoil(cfg)
		if _, err := NewCertificates(func() (*tls.Config, error) { return cfg, nil }, nil); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("got %v, want an error that names %s", err, what)
		}
	}
}
