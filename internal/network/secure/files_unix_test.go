//go:build unix

package secure

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// A secret manager writes the key once. The CA file must still be reloaded, or its revocation lists would be ignored.
func TestFiles_ReloadsTheOtherFilesBesideAPipe(t *testing.T) {
	issuer := newAuthority(t)
	cert, key, ca := issuer.writeFiles(t.TempDir(), issuer.config(serverName))
	text, err := os.ReadFile(key)
	if err := errors.Join(err, os.Remove(key), syscall.Mkfifo(key, 0o600)); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(key, text, 0o600) }()
	load := Files(serverName, cert, key, ca)
	before, err := load()
	if err != nil {
		t.Fatal(err)
	}
	twoCAs := pemText("CERTIFICATE", issuer.cert.Raw) + pemText("CERTIFICATE", newAuthority(t).cert.Raw)
	if err := errors.Join(<-written, os.WriteFile(ca, []byte(twoCAs), 0o600)); err != nil {
		t.Fatal(err)
	}
	if after, err := load(); err != nil || after.RootCAs.Equal(before.RootCAs) {
		t.Errorf("the CAs were not reloaded; error: %v", err)
	}
}
