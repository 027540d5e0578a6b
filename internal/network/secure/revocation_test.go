package secure

//lint:file-ignore SA1019 Only the deprecated types can write a list of version 1.

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"
)

// signer is a certificate that can issue certificates and revocation lists.
type signer struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// newSigner returns a certificate of the issuer by, or a root if that is nil.
func newSigner(t *testing.T, by *signer, name string, serial int64) *signer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	s := &signer{t, &x509.Certificate{
		SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour),
		BasicConstraintsValid: true, IsCA: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}, key}
	if by == nil {
		by = s
	}
	der, err := x509.CreateCertificate(rand.Reader, s.cert, by.cert, &key.PublicKey, by.key)
	if err == nil {
		s.cert, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func pemText(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func (s *signer) pem() string { return pemText("CERTIFICATE", s.cert.Raw) }

// list returns an outdated list of version 1, which "openssl ca -gencrl" writes unless it has a crlnumber file.
func (s *signer) list(revoked ...*signer) []byte {
	ecdsaWithSHA256 := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	past := time.Now().AddDate(-1, 0, 0).UTC()
	content := pkix.TBSCertificateList{Signature: ecdsaWithSHA256, Issuer: s.cert.Subject.ToRDNSequence(), ThisUpdate: past, NextUpdate: past}
	for _, r := range revoked {
		content.RevokedCertificates = append(content.RevokedCertificates, pkix.RevokedCertificate{SerialNumber: r.cert.SerialNumber, RevocationTime: past})
	}
	signed, _ := asn1.Marshal(content) // the second Marshal reports an error
	hash := sha256.Sum256(signed)
	signature, _ := ecdsa.SignASN1(rand.Reader, s.key, hash[:]) // without a signature, the list revokes nothing
	der, err := asn1.Marshal(pkix.CertificateList{
		TBSCertList: content, SignatureAlgorithm: ecdsaWithSHA256, SignatureValue: asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return der
}

func (s *signer) pemList(revoked ...*signer) string { return pemText("X509 CRL", s.list(revoked...)) }

func TestParseCAs_AppliesTheListsOfTheIssuers(t *testing.T) {
	root := newSigner(t, nil, "root", 1)
	intermediate := newSigner(t, root, "intermediate", 2)
	leaf := newSigner(t, intermediate, "leaf", 3)
	predecessor := newSigner(t, nil, "intermediate", 2)
	for name, test := range map[string]struct {
		file    string
		trusted bool
	}{
		"an empty list":                       {root.pem() + intermediate.pemList(), true},
		"a revoked leaf":                      {root.pem() + intermediate.pemList(leaf), false},
		"a list before its CA":                {intermediate.pemList(leaf) + intermediate.pem(), false},
		"a revoked intermediate":              {root.pem() + root.pemList(intermediate), false},
		"a revoked intermediate in the file":  {intermediate.pem() + root.pem() + root.pemList(intermediate), false},
		"the same serial number of the root":  {root.pem() + root.pemList(leaf), true},
		"a predecessor with the same name":    {root.pem() + predecessor.pem() + predecessor.pemList(leaf, intermediate), true},
		"a list that is commented out":        {root.pem() + "# " + strings.ReplaceAll(intermediate.pemList(leaf), "\n", "\n# "), true},
		"a root with a revoked serial number": {root.pem() + root.pemList(newSigner(t, root, "other", 1)), true},
	} {
		pool, err := parseCAs([]byte(test.file))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		options := x509.VerifyOptions{Roots: pool, Intermediates: x509.NewCertPool()}
		options.Intermediates.AddCert(intermediate.cert)
		if _, err := leaf.cert.Verify(options); (err == nil) != test.trusted || (err != nil && !strings.Contains(describeVerifyError(err), "revoked")) {
			t.Errorf("%s: got the error %v; want the certificate trusted: %t", name, err, test.trusted)
		}
	}
}

func TestParseCAs_RefusesAFileThatWouldLoseAList(t *testing.T) {
	root := newSigner(t, nil, "root", 1)
	for file, want := range map[string]string{
		root.pem() + root.pemList()[:100]:                     "incomplete PEM block",
		strings.TrimSuffix(root.pem(), "\n") + root.pemList(): "incomplete PEM block",
		root.pem() + string(root.list()):                      "openssl crl -inform DER",
		root.pem() + pemText("X509 CRL", []byte("x")):         "invalid revocation list",
		root.pemList(): "no PEM certificate",
	} {
		if _, err := parseCAs([]byte(file)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q for\n%q", err, want, file)
		}
	}
}
