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
				if strings.Contains(why, "current time") { // it would be logged again every second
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

func TestFiles_Reloads(t *testing.T) {
	dir := t.TempDir()
	first, second := newAuthority(t), newAuthority(t)
	cert, key, ca := first.write(dir, first.config(serverName))
	var warnings []error
	node, err := NewCertificates(Files(serverName, cert, key, ca), func(err error) { warnings = append(warnings, err) })
	if err != nil {
		t.Fatal(err)
	}
	m := handshake(t, newCertificates(t, first.config(serverName)), node)
	m.checkConnected(t, Member)
	t.Run("not while they are invalid", func(t *testing.T) {
		if err := os.WriteFile(key, []byte("not yet"), 0o600); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			handshake(t, newCertificates(t, first.config(serverName)), node).checkConnected(t, Member)
		}
		if len(warnings) != 1 || !strings.Contains(warnings[0].Error(), key) {
			t.Errorf("got the warnings %v, want one that names the key", warnings)
		}
	})
	t.Run("when the mode of the key is fixed", func(t *testing.T) {
		first.write(dir, first.config(serverName))
		if err := os.Chmod(key, 0o644); err != nil {
			t.Fatal(err)
		}
		handshake(t, newCertificates(t, first.config(serverName)), node).checkConnected(t, Member)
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
	t.Run("not with a world-writable CA file", func(t *testing.T) {
		if err := os.Chmod(ca, 0o666); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = os.Chmod(ca, 0o644) }()
		if cfg, err := Files(serverName, cert, key, ca)(); cfg != nil || !strings.Contains(fmt.Sprint(err), "chmod 644") {
			t.Errorf("got %v, want a refusal with what to do", err)
		}
	})
	t.Run("when they are replaced", func(t *testing.T) {
		second.write(dir, second.config(serverName))
		handshake(t, newCertificates(t, second.config(serverName)), node).checkConnected(t, Member)
		handshake(t, newCertificates(t, first.config(serverName)), node).checkDenied(t)
		m.checkConnected(t, Member) // an open connection keeps working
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
