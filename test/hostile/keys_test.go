package hostile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/transport/secure"
)

// service is the name in the certificates of nodes.
const service = "leases.example"

// proof is what a process proves itself with: a secret, certificates, or nothing.
type proof struct {
	Secret  string
	Own, CA string // files: its certificate with the key, and the authorities that it believes
}

func (p proof) tls() func() (*tls.Config, error) {
	if p.Own == "" {
		return nil
	}
	return secure.Files(service, p.Own, p.Own, p.CA)
}

func (p proof) open(addrs ...string) (*client.Client, error) {
	return client.Open(client.Config{Addrs: addrs, Secret: p.Secret, TLS: p.tls()})
}

func (p proof) environment() []string {
	if p.Own == "" {
		return []string{"RAFTLEASE_SECRET=" + p.Secret}
	}
	return []string{"RAFTLEASE_TLS_NAME=" + service, "RAFTLEASE_TLS_CERT=" + p.Own, "RAFTLEASE_TLS_KEY=" + p.Own, "RAFTLEASE_TLS_CA=" + p.CA}
}

// keys are the proofs for one cluster; zero for one that does not encrypt.
type keys struct {
	node, client proof
	wrong        map[string]proof // by what is wrong with them
}

func secrets(t testing.TB) keys {
	nodes := secure.New()
	clients, err := secure.For(secure.Peer{Role: secure.Client}, nodes)
	must(t, err)
	return keys{proof{Secret: nodes}, proof{Secret: clients}, map[string]proof{"no secret": {}, "wrong secret": {Secret: secure.New()}}}
}

func certificates(t testing.TB) keys {
	ca := issue(t, nil, "", time.Hour)
	believed := file(t, ca)
	of := func(by []byte, name string, valid time.Duration) proof {
		return proof{Own: file(t, issue(t, by, name, valid)), CA: believed}
	}
	return keys{of(ca, service, time.Hour), of(ca, "client."+service, time.Hour), map[string]proof{
		"no certificate":  {},
		"wrong authority": of(issue(t, nil, "", time.Hour), service, time.Hour),
		"wrong name":      of(ca, "other.example", time.Hour),
		"wildcard":        of(ca, "*.example", time.Hour),
		"expired":         of(ca, service, -time.Minute),
	}}
}

// issue returns a certificate with its key in PEM; that of an authority if by is nil.
func issue(t testing.TB, by []byte, name string, valid time.Duration) []byte {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	c := &x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(valid), BasicConstraintsValid: true, IsCA: by == nil}
	issuer := tls.Certificate{Leaf: c, PrivateKey: key}
	if by != nil {
		c.DNSNames = []string{name}
		issuer, err = tls.X509KeyPair(by, by)
		must(t, err)
	}
	public, err := x509.CreateCertificate(rand.Reader, c, issuer.Leaf, &key.PublicKey, issuer.PrivateKey)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
}

// file returns the path of a new file with this content.
func file(t testing.TB, content []byte) string {
	path := filepath.Join(t.TempDir(), "pem")
	must(t, os.WriteFile(path, content, 0o600))
	return path
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
