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

// keyHash is the SHA-256 hash of a public key, in the encoding that certificates use.
type keyHash [sha256.Size]byte

func hashKey(key *ecdsa.PublicKey) keyHash {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		panic("secure: public key: " + err.Error()) // P-256 is always supported
	}
	return sha256.Sum256(der)
}

// deriveSeed derives a new seed from seed and label with HKDF. The result reveals neither seed nor the result for
// any other label.
func deriveSeed(seed [seedSize]byte, label string) [seedSize]byte {
	b, err := hkdf.Key(sha256.New, seed[:], []byte("raftlease secret 1"), label, seedSize)
	if err != nil {
		panic("secure: derive: " + err.Error()) // the length is always valid
	}
	return [seedSize]byte(b)
}

// deriveKey derives a key pair from seed. It takes the first candidate that is a valid private key, as in RFC 9180,
// section 7.1.3.
func deriveKey(seed [seedSize]byte, label string) *ecdsa.PrivateKey {
	for n := 0; ; n++ {
		d := deriveSeed(seed, fmt.Sprintf("%s key %d", label, n))
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), d[:]); err == nil {
			return key
		}
	}
}

// StorageKeys returns a key for data at rest for each node secret in c, and nil for other credentials. A key reveals
// nothing about its secret, and no client or operator can derive it. It is plumbing for nodes.
func StorageKeys(c Credentials) (keys [][32]byte) {
	if s, ok := c.(*Secrets); ok {
		for _, k := range s.currentKeys() {
			if k.nodeSecret != nil {
				keys = append(keys, deriveSeed(k.nodeSecret.seed, "storage"))
			}
		}
	}
	return keys
}

// nodeKey returns the TLS server key of all nodes that use the secret s.
func (s secret) nodeKey() *ecdsa.PrivateKey { return deriveKey(s.seed, "node") }

// callerKey returns the TLS client key of a process that calls nodes with the secret s.
func (s secret) callerKey() *ecdsa.PrivateKey { return deriveKey(s.seed, "caller") }

// keySet holds the keys that a process derives from one secret.
type keySet struct {
	nodeKeyHash keyHash // identifies the nodes' server key
	sniLabel    string  // sent in SNI, to show that the caller knows the secret
	callerCert  tls.Certificate

	// The following fields are set only for a node secret.
	serverConfig *tls.Config
	roleByKey    map[keyHash]Role // the keys of callers without a name
	nodeSecret   *secret          // for deriving the keys of named clients
}

// subjectPrefix begins the subject of every certificate that is derived from a secret.
const subjectPrefix = "raftlease "

// domainSuffix ends the TLS server name of nodes that use a secret.
const domainSuffix = ".raftlease"

// sniLabel returns the DNS label that is derived from the nodes' key hash p. A node presents its certificate only to
// callers that send this label in their TLS server name.
func (p keyHash) sniLabel() string { return hex.EncodeToString(p[:8]) }

func newKeySet(s secret) *keySet {
	k := &keySet{nodeKeyHash: s.nodeKeyHash, callerCert: selfSign(s.callerKey(), subjectFor(s.role, s.name), "")}
	if s.role == Member {
		key := s.nodeKey()
		k.nodeKeyHash = hashKey(&key.PublicKey)
		k.roleByKey = map[keyHash]Role{hashKey(&s.callerKey().PublicKey): Member}
		for _, r := range []Role{Client, Operator} {
			k.roleByKey[hashKey(&s.deriveFor(r, "").callerKey().PublicKey)] = r
		}
		k.nodeSecret = &s
		k.serverConfig = baseTLSConfig()
		k.serverConfig.Certificates = []tls.Certificate{selfSign(key, "node", k.nodeKeyHash.sniLabel()+domainSuffix)}
		k.serverConfig.ClientAuth = tls.RequestClientCert
		k.serverConfig.NextProtos = []string{"h2", "http/1.1"} // curl and gRPC require ALPN
	}
	k.sniLabel = k.nodeKeyHash.sniLabel()
	return k
}

// identifyPeer returns the identity of the peer that presented the certificate c, which may be nil.
func (k *keySet) identifyPeer(c *x509.Certificate) Peer {
	if c == nil {
		return Peer{Doubt: "it presented no certificate"}
	}
	presented := keyHash(sha256.Sum256(c.RawSubjectPublicKeyInfo))
	if r := k.roleByKey[presented]; r != Stranger {
		return Peer{Role: r}
	}
	// Anyone can write a name into a certificate. Only the owner of the secret that was derived for that name has
	// the matching key.
	name, named := strings.CutPrefix(c.Subject.CommonName, subjectPrefix+Client.String()+" ")
	if named && IsName(name) && hashKey(&k.nodeSecret.deriveFor(Client, name).callerKey().PublicKey) == presented {
		return Peer{Role: Client, Name: name}
	}
	return Peer{Doubt: "its certificate is not derived from the cluster's secret"}
}

// selfSign returns a self-signed certificate for key. This package verifies only the key; other TLS clients check the
// other fields. The certificate is identical each time, so those clients can be configured to trust it. If dns is set,
// the result is a server certificate for that name, and otherwise a client certificate. It is not a CA certificate.
func selfSign(key *ecdsa.PrivateKey, subject, dns string) tls.Certificate {
	use := x509.ExtKeyUsageClientAuth
	var names []string
	if dns != "" {
		use, names = x509.ExtKeyUsageServerAuth, []string{dns}
	}
	id := hashKey(&key.PublicKey)
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(id[:8]),
		Subject:      pkix.Name{CommonName: subjectPrefix + subject},
		DNSNames:     names,
		NotBefore:    time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // no expiry (RFC 5280, section 4.1.2.5)
		KeyUsage:     x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{use},
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(nil, template, template, &key.PublicKey, key) // deterministic signature (RFC 6979)
	if err != nil {
		panic("secure: certificate: " + err.Error()) // no unvalidated input reaches the template
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		panic("secure: certificate: " + err.Error())
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}
