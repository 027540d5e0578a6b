package database

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"encoding/binary"
	"encoding/pem"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// authority is a CA that exists only in a test.
type authority struct {
	certificate *x509.Certificate
	key         ed25519.PrivateKey
	file        string
}

func newAuthority(t *testing.T) authority {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: rand.Text()}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(nil, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	template.Raw = der
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return authority{template, key, file}
}

// issue returns the configuration of a server with a certificate for names.
func (a authority) issue(t *testing.T, names ...string) *tls.Config {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	leaf := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "project:instance"}, DNSNames: names, NotAfter: a.certificate.NotAfter}
	der, err := x509.CreateCertificate(nil, leaf, a.certificate, public, a.key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
}

// selfSigned returns the configuration of a server that presents the CA's own certificate.
func (a authority) selfSigned() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{a.certificate.Raw}, PrivateKey: a.key}}}
}

var mockLogins = map[string]func(net.Conn, *tls.Config) []byte{"postgres": mockPostgresLogin, "mysql": mockMySQLLogin}

// tryLogin connects to a mock server on the loopback address, and reports whether that got the password. The mock
// completes no login, so the error is never nil.
func tryLogin(t *testing.T, server *tls.Config, scheme, host, query string) (gotPassword bool, err error) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	const password = "made-up-for-this-test"
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	_, driver, dsn, err := parseDatabase(scheme + "://app:" + password + "@" + host + ":" + port + "/app?" + query)
	if err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open(driver, dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	received := make(chan []byte, 1)
	go func() {
		defer close(received)
		conn, err := listener.Accept()
		listener.Close()
		if err == nil {
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			received <- mockLogins[scheme](conn, server)
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err = db.PingContext(ctx)
	listener.Close()
	return bytes.Contains(<-received, []byte(password)), err
}

func readBytes(r io.Reader, n int) []byte {
	b := make([]byte, max(n, 0))
	_, _ = io.ReadFull(r, b) // a client that has hung up has sent no password
	return b
}

// mockPostgresLogin asks for a plain password, and returns the answer.
func mockPostgresLogin(plain net.Conn, config *tls.Config) []byte {
	readBytes(plain, 8)
	_, _ = plain.Write([]byte("S"))
	c := tls.Server(plain, config)
	message := func() []byte { return readBytes(c, int(binary.BigEndian.Uint32(readBytes(c, 4)))-4) }
	message()
	_, _ = c.Write([]byte{'R', 0, 0, 0, 8, 0, 0, 0, 3})
	readBytes(c, 1)
	return message()
}

// mockMySQLLogin asks for the full login of caching_sha2_password, as a server with an empty cache does, and returns the answer.
func mockMySQLLogin(plain net.Conn, config *tls.Config) []byte {
	send := func(c net.Conn, sequence byte, body string) {
		_, _ = c.Write(append([]byte{byte(len(body)), 0, 0, sequence}, body...))
	}
	packet := func(c net.Conn) []byte { return readBytes(c, int(binary.LittleEndian.Uint16(readBytes(c, 4)))) }
	send(plain, 0, "\x0a8.4.0\x00\x01\x00\x00\x0012345678\x00\x00\x8a\x2d\x02\x00\x08\x00\x15"+string(make([]byte, 10))+"123456789012\x00caching_sha2_password\x00")
	packet(plain)
	c := tls.Server(plain, config)
	packet(c)
	send(c, 3, "\x01\x04")
	return packet(c)
}
