package redact

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestKeys_HidesEveryEncoding(t *testing.T) {
	rsaKey := must(rsa.GenerateKey(rand.Reader, 1024))
	encodings := [][]byte{
		[]byte("raftlease-secret-" + rand.Text()),
		x509.MarshalPKCS1PrivateKey(rsaKey),
		must(x509.MarshalPKCS8PrivateKey(rsaKey)),
		must(x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))),
	}
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		key := must(ecdsa.GenerateKey(curve, rand.Reader))
		encodings = append(encodings, must(x509.MarshalECPrivateKey(key)), must(x509.MarshalPKCS8PrivateKey(key)))
	}
	block := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodings[2]})
	for n := range 120 { // text before the block moves its marker across offsets and line ends
		encodings = append(encodings, append([]byte(strings.Repeat("a", n)), block...))
	}
	line := regexp.MustCompile(`.{76}`)
	for _, key := range encodings {
		for _, lineEnd := range []string{"", "\n", "\r\n", " "} {
			path := line.ReplaceAllString(base64.StdEncoding.EncodeToString(key), "${0}"+lineEnd)
			for format, want := range map[string]string{"open %s: no such file": "open …: no such file", "got %q, want a path": `got "…", want a path`} {
				if got := Keys(fmt.Sprintf(format, strings.TrimSpace(path))); got != want {
					t.Fatalf("got %q, want %q", got, want)
				}
			}
		}
	}
}

func TestKeys_KeepsPaths(t *testing.T) {
	for _, text := range []string{
		"open /srv/MIGRATIONS/billing/2027/01/orders/customers/tls.key: no such file",
		"/var/lib/kubelet/pods/5d1a7c30-1111-4447-8e88-0c2b9f64e7a1/volumes/raftlease-secret-files is a directory",
		"stat /tmp/TestServeWithCertificates3171381707/001/key: permission denied",
	} {
		if got := Keys(text); got != text {
			t.Errorf("%q has become %q", text, got)
		}
	}
}
