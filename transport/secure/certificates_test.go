package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const service = "leases.example"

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

// config is that of a process whose certificate has these names.
func (a *authority) config(names ...string) *tls.Config {
	a.t.Helper()
	roots := x509.NewCertPool()
	roots.AddCert(a.cert)
	return &tls.Config{ServerName: service, RootCAs: roots, Certificates: []tls.Certificate{a.issue(&x509.Certificate{DNSNames: names})}}
}

func with(t testing.TB, cfg *tls.Config) *Certificates {
	t.Helper()
	c, err := NewCertificates(func() (*tls.Config, error) { return cfg, nil }, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCertificates_Roles(t *testing.T) {
	a := newAuthority(t)
	node := with(t, a.config(service))
	for name, role := range map[string]Role{
		service: Member, "operator." + service: Operator, "client." + service: Client,
		"other.example": Stranger, "client.other.example": Stranger, "example": Stranger,
		"*." + service: Stranger, "*.example": Stranger,
	} {
		m := meet(t, with(t, a.config(name)), node)
		m.talks(t, role)
		if p := m.node.Peer(); role == Stranger && !strings.Contains(p.Doubt, service) {
			t.Errorf("%s is a stranger because %q", name, p.Doubt)
		}
	}
}

func TestCertificates_ThatProveNothing(t *testing.T) {
	a := newAuthority(t)
	expired := a.config(service)
	expired.Certificates[0] = a.issue(&x509.Certificate{DNSNames: []string{service}, NotAfter: time.Now().Add(-time.Minute), NotBefore: time.Now().Add(-time.Hour)})
	other := newAuthority(t).config(service)
	other.RootCAs = a.config().RootCAs
	for what, cfg := range map[string]*tls.Config{"expired": expired, "of another authority": other} {
		t.Run(what, func(t *testing.T) {
			m := meet(t, with(t, cfg), with(t, a.config(service)))
			m.talks(t, Stranger)
			back := meet(t, with(t, a.config(service)), with(t, cfg))
			back.denied(t)
			for _, why := range []string{m.node.Peer().Doubt, fmt.Sprint(back.callerErr)} {
				if strings.Contains(why, "current time") { // it would be logged again every second
					t.Errorf("the reason changes with time: %s", why)
				}
			}
		})
	}
	t.Run("in a long chain", func(t *testing.T) {
		cfg := a.config(service)
		for range 50 {
			cfg.Certificates[0].Certificate = append(cfg.Certificates[0].Certificate, a.cert.Raw)
		}
		meet(t, with(t, a.config(service)), with(t, cfg)).denied(t)
	})
	t.Run("of a client, as a node's", func(t *testing.T) {
		meet(t, with(t, a.config(service)), with(t, a.config("client."+service))).denied(t)
	})
	t.Run("a wildcard, as a node's", func(t *testing.T) {
		meet(t, with(t, a.config(service)), with(t, a.config("*.example"))).denied(t)
	})
	t.Run("none", func(t *testing.T) {
		cfg := a.config()
		cfg.Certificates, cfg.GetClientCertificate = nil, func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &tls.Certificate{}, nil }
		meet(t, with(t, cfg), with(t, a.config(service))).talks(t, Stranger)
	})
}

// Whoever names the authorities of the operating system believes some 150.
func TestCertificates_OfOneAuthorityOfMany(t *testing.T) {
	a := newAuthority(t)
	cfg := a.config(service)
	for i := range 150 {
		cfg.RootCAs.AddCert(a.issue(&x509.Certificate{IsCA: true, Subject: pkix.Name{CommonName: fmt.Sprintf("%060d", i), Organization: []string{strings.Repeat("x", 60)}}}).Leaf)
	}
	meet(t, with(t, cfg), with(t, cfg)).talks(t, Member)
}

func TestNewCertificates_Refuses(t *testing.T) {
	a := newAuthority(t)
	for what, spoil := range map[string]func(*tls.Config){
		"ServerName":         func(c *tls.Config) { c.ServerName = "" },
		"RootCAs":            func(c *tls.Config) { c.RootCAs = nil },
		"InsecureSkipVerify": func(c *tls.Config) { c.InsecureSkipVerify = true },
		"Certificates":       func(c *tls.Config) { c.Certificates = nil },
	} {
		cfg := a.config(service)
		spoil(cfg)
		if _, err := NewCertificates(func() (*tls.Config, error) { return cfg, nil }, nil); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("got %v, want a word about %s", err, what)
		}
	}
}

// write puts the files of cfg into dir.
func (a *authority) write(dir string, cfg *tls.Config) (cert, key, ca string) {
	a.t.Helper()
	secret, err := x509.MarshalPKCS8PrivateKey(cfg.Certificates[0].PrivateKey)
	if err != nil {
		a.t.Fatal(err)
	}
	paths := [3]string{filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"), filepath.Join(dir, "ca.crt")}
	for i, b := range []*pem.Block{
		{Type: "CERTIFICATE", Bytes: cfg.Certificates[0].Certificate[0]}, {Type: "PRIVATE KEY", Bytes: secret},
		{Type: "CERTIFICATE", Bytes: a.cert.Raw},
	} {
		if err := os.WriteFile(paths[i], pem.EncodeToMemory(b), 0o600); err != nil {
			a.t.Fatal(err)
		}
	}
	return paths[0], paths[1], paths[2]
}

func TestFiles_AreReadAgain(t *testing.T) {
	dir := t.TempDir()
	first, second := newAuthority(t), newAuthority(t)
	cert, key, ca := first.write(dir, first.config(service))
	var warnings []error
	node, err := NewCertificates(Files(service, cert, key, ca), func(err error) { warnings = append(warnings, err) })
	if err != nil {
		t.Fatal(err)
	}
	m := meet(t, with(t, first.config(service)), node)
	m.talks(t, Member)
	t.Run("not while they do not fit", func(t *testing.T) {
		if err := os.WriteFile(key, []byte("not yet"), 0o600); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			meet(t, with(t, first.config(service)), node).talks(t, Member)
		}
		if len(warnings) != 1 || !strings.Contains(warnings[0].Error(), key) {
			t.Errorf("got the warnings %v, want one that names the key", warnings)
		}
	})
	t.Run("when the mode of the key is mended", func(t *testing.T) {
		first.write(dir, first.config(service))
		if err := os.Chmod(key, 0o644); err != nil {
			t.Fatal(err)
		}
		meet(t, with(t, first.config(service)), node).talks(t, Member)
		if len(warnings) != 2 || !strings.Contains(warnings[1].Error(), "chmod 600") {
			t.Errorf("got the warnings %v, want another one with what to do", warnings)
		}
		if err := os.Chmod(key, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := node.config(); err != nil {
			t.Errorf("after chmod 600: %v", err)
		}
	})
	t.Run("not with authorities that everybody can change", func(t *testing.T) {
		if err := os.Chmod(ca, 0o666); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = os.Chmod(ca, 0o644) }()
		if cfg, err := Files(service, cert, key, ca)(); cfg != nil || !strings.Contains(fmt.Sprint(err), "chmod 644") {
			t.Errorf("got %v, want a refusal with what to do", err)
		}
	})
	t.Run("when they are others", func(t *testing.T) {
		second.write(dir, second.config(service))
		meet(t, with(t, second.config(service)), node).talks(t, Member)
		meet(t, with(t, first.config(service)), node).denied(t)
		m.talks(t, Member) // what was open goes on
	})
}

func TestReadPrivate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if _, err := ReadPrivate(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v", err)
	}
	if err := os.WriteFile(path, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	for mode, ok := range map[os.FileMode]bool{0o600: true, 0o400: true, 0o640: true, 0o644: false, 0o602: false} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadPrivate(path); (err == nil) != ok {
			t.Errorf("mode %v: got %v", mode, err)
		}
	}
}
