package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"math/big"
	"strings"
	"time"
)

// pin is the SHA-256 of a public key as certificates have it.
type pin [sha256.Size]byte

func pinOf(key *ecdsa.PublicKey) pin {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		panic("secure: public key: " + err.Error()) // the curve is known
	}
	return sha256.Sum256(der)
}

// derive returns what follows from seed under this label, and says nothing of seed
// or of what follows under another one.
func derive(seed [seedSize]byte, label string) [seedSize]byte {
	b, err := hkdf.Key(sha256.New, seed[:], []byte("raftlease secret 1"), label, seedSize)
	if err != nil {
		panic("secure: derive: " + err.Error()) // the length is allowed
	}
	return [seedSize]byte(b)
}

// keyOf returns the key pair that follows from seed: the first candidate that is one,
// as RFC 9180 does it (section 7.1.3).
func keyOf(seed [seedSize]byte, label string) *ecdsa.PrivateKey {
	for n := 0; ; n++ {
		d := derive(seed, fmt.Sprintf("%s key %d", label, n))
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), d[:]); err == nil {
			return key
		}
	}
}

// nodeKey is the key with which all nodes that have s serve.
func (s secret) nodeKey() *ecdsa.PrivateKey { return keyOf(s.seed, "node") }

// callerKey is the key with which the owners of s call nodes.
func (s secret) callerKey() *ecdsa.PrivateKey { return keyOf(s.seed, "caller") }

// keys are what a process has of one secret.
type keys struct {
	node   pin    // of the key with which nodes serve
	name   string // by which a caller says that it knows the secret
	caller tls.Certificate

	// Of a node:
	server  *tls.Config
	callers map[pin]Role // without a name
	seed    *secret      // from which those with a name follow
}

// issuer begins the subject of every certificate that follows from a secret.
const issuer = "raftlease "

// domain is below which the nodes of a secret have a name of their own.
const domain = ".raftlease"

// name is that of the nodes with this key. The key is shown only to who knows it.
func (p pin) name() string { return hex.EncodeToString(p[:8]) }

func newKeys(s secret) *keys {
	k := &keys{node: s.node, caller: certificate(s.callerKey(), subject(s.role, s.name), "")}
	if s.role == Member {
		key := s.nodeKey()
		k.node = pinOf(&key.PublicKey)
		k.callers = map[pin]Role{pinOf(&s.callerKey().PublicKey): Member}
		for _, r := range []Role{Client, Operator} {
			k.callers[pinOf(&s.derived(r, "").callerKey().PublicKey)] = r
		}
		k.seed = &s
		k.server = common()
		k.server.Certificates = []tls.Certificate{certificate(key, "node", k.node.name()+domain)}
		k.server.ClientAuth = tls.RequestClientCert
		k.server.NextProtos = []string{"h2", "http/1.1"} // curl and gRPC insist on it
	}
	k.name = k.node.name()
	return k
}

// peer returns who has shown the certificate c, which may be nil.
func (k *keys) peer(c *x509.Certificate) Peer {
	if c == nil {
		return Peer{Doubt: "it presented no certificate"}
	}
	shown := pin(sha256.Sum256(c.RawSubjectPublicKeyInfo))
	if r := k.callers[shown]; r != Stranger {
		return Peer{Role: r}
	}
	// Anybody can write a name into a certificate. Its key is that of the name only for who
	// has the secret that was made for it.
	name, named := strings.CutPrefix(c.Subject.CommonName, issuer+Client.String()+" ")
	if named && IsName(name) && pinOf(&k.seed.derived(Client, name).callerKey().PublicKey) == shown {
		return Peer{Role: Client, Name: name}
	}
	return Peer{Doubt: "its certificate is not derived from the cluster's secret"}
}

// certificate returns key in a certificate that it has signed itself. Only other
// programs than this one read more of it than the key. It is the same to the last byte
// each time, so that they can be told which one the nodes will show. With a dns
// name it is for serving under that, else for calling; it cannot issue others.
func certificate(key *ecdsa.PrivateKey, subject, dns string) tls.Certificate {
	use := x509.ExtKeyUsageClientAuth
	var names []string
	if dns != "" {
		use, names = x509.ExtKeyUsageServerAuth, []string{dns}
	}
	id := pinOf(&key.PublicKey)
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(id[:8]),
		Subject:      pkix.Name{CommonName: issuer + subject},
		DNSNames:     names,
		NotBefore:    time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // none, by RFC 5280, section 4.1.2.5
		KeyUsage:     x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{use},
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(nil, template, template, &key.PublicKey, key) // without chance: RFC 6979
	if err != nil {
		panic("secure: certificate: " + err.Error()) // nothing in it depends on a caller
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		panic("secure: certificate: " + err.Error())
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}
