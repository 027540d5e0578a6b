package secure

import (
	"os"
	"strings"
	"testing"
)

func TestSecrets_AcceptsFormattingVariants(t *testing.T) {
	a, b := fixedSecret(1), fixedSecret(2)
	for _, text := range []string{
		`"` + a + `"` + "\r\n", "\ufeff" + a, b + "," + a, "'" + b + " " + a + "'", "# orders\r\n" + b + "\r\n" + a + " # old\r\n",
	} {
		handshake(t, callerCredentials(t, a), nodeCredentials(t, text)).checkConnected(t, Member)
	}
}

func TestFiles_AcceptsFormattingVariants(t *testing.T) {
	issuer := newAuthority(t)
	cert, key, ca := issuer.write(t.TempDir(), issuer.config(serverName))
	for _, path := range []string{cert, key, ca} {
		clean, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, []byte("\ufeff  "+strings.ReplaceAll(string(clean), "\n", "\r\n  ")), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	node, err := NewCertificates(Files(serverName, cert, key, ca), nil)
	if err != nil {
		t.Fatal(err)
	}
	handshake(t, newCertificates(t, issuer.config(serverName)), node).checkConnected(t, Member)
}
