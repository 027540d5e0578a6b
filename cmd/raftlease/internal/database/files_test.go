//go:build unix

package database

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// openError returns the text of the error of Open, which does not connect.
func openError(text string) string {
	pool, err := Open(text, Options{})
	if err != nil {
		return err.Error()
	}
	pool.DB.Close()
	return ""
}

func writeFile(t *testing.T, name string, content []byte) (path string) {
	path = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOpen_BoundsEveryFile(t *testing.T) {
	small, huge, pipe := writeFile(t, "small.pem", nil), writeFile(t, "huge.pem", nil), filepath.Join(t.TempDir(), "pipe.pem")
	if err := os.Truncate(huge, 4<<30); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, format := range []string{
		"mysql://app@db/app?ssl-ca=%s", "mysql://app@db/app?ssl-cert=%s&ssl-key=" + small, "mysql://app@db/app?ssl-key=%s&ssl-cert=" + small,
		"postgres://app@db/app?sslrootcert=%s", "postgres://app@db/app?sslcert=%s&sslkey=" + small, "host=db sslkey = '%s' sslcert=" + small,
		"host=db passfile=%s", "service=app servicefile=%s", "sqlserver://app@db?encrypt=true&certificate=%s", "server=db;ServerCertificate=%s;encrypt=true",
	} {
		causes := map[string]string{huge: "larger than the limit of 4 MiB", "/dev/zero": "is a device"}
		if !strings.HasPrefix(format, "mysql") { // the command reads MySQL's files itself, and only once
			causes[pipe] = "is a pipe"
		}
		for path, want := range causes {
			if got := openError(fmt.Sprintf(format, path)); !strings.Contains(got, want) || !strings.Contains(got, path) {
				t.Errorf("%s with %s: error %q, want %q", format, path, got, want)
			}
		}
	}
	t.Setenv("PGPASSFILE", huge)
	if got := openError("host=db"); !strings.Contains(got, "4 MiB") {
		t.Errorf("PGPASSFILE: error %q, want the limit", got)
	}
	if got := openError("host=db passfile=/dev/null"); got != "" {
		t.Errorf("without a password file: error %q", got)
	}
}

func TestOpen_ReadsAMySQLClientCertificateWithAByteOrderMark(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	certificate, err := x509.CreateCertificate(strings.NewReader(strings.Repeat("1", 64)), &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	encodedKey, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	write := func(kind string, der []byte) string {
		return writeFile(t, "client.pem", append([]byte("\ufeff"), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...))
	}
	if got := openError("mysql://app@db/app?ssl-cert=" + write("CERTIFICATE", certificate) + "&ssl-key=" + write("PRIVATE KEY", encodedKey)); got != "" {
		t.Error(got)
	}
}
