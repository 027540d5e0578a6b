package database

import (
	"crypto/tls"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// inOwnProcess reports whether the test runs alone in a new process. If not, it runs the test in one.
func inOwnProcess(t *testing.T) bool {
	const variable = "RAFTLEASE_TEST_OWN_PROCESS"
	if os.Getenv(variable) != "" {
		return true
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
	return false
}

// In these cases, localhost stands for a server's own name, and 127.0.0.1 for an address, an alias or a tunnel.
func TestTLS_WhichServersGetThePassword(t *testing.T) {
	if !inOwnProcess(t) { // Go reads the system's CAs only once
		return
	}
	privateCA, publicCA := newAuthority(t), newAuthority(t)
	t.Setenv("SSL_CERT_FILE", publicCA.file)
	t.Setenv("HOME", t.TempDir())
	private, nameless, own := privateCA.issue(t, "localhost"), privateCA.issue(t), privateCA.selfSigned()
	public, otherHost := publicCA.issue(t, "localhost"), publicCA.issue(t, "other.example")
	for _, c := range []struct {
		name                  string
		server                *tls.Config
		host, postgres, mysql string // an empty query means that the database has no such form
		gotPassword           bool
	}{
		{"private CA, encryption only", private, "127.0.0.1", "sslmode=require", "ssl-mode=REQUIRED", true},
		{"private CA, preferred", private, "127.0.0.1", "sslmode=prefer", "ssl-mode=PREFERRED", true},
		{"private CA, file and name", private, "localhost", "sslmode=verify-full&sslrootcert=" + privateCA.file, "ssl-mode=VERIFY_IDENTITY&ssl-ca=" + privateCA.file, true},
		{"private CA, file and alias", private, "127.0.0.1", "sslmode=verify-ca&sslrootcert=" + privateCA.file, "ssl-mode=VERIFY_CA&ssl-ca=" + privateCA.file, true},
		{"private CA, no file", private, "localhost", "sslmode=verify-ca", "ssl-mode=VERIFY_CA", false},
		{"no name, file", nameless, "127.0.0.1", "sslmode=verify-ca&sslrootcert=" + privateCA.file, "ssl-mode=VERIFY_CA&ssl-ca=" + privateCA.file, true},
		{"no name, file implies the mode", nameless, "127.0.0.1", "sslmode=require&sslrootcert=" + privateCA.file, "ssl-ca=" + privateCA.file, true},
		{"self-signed, file", own, "127.0.0.1", "sslmode=verify-ca&sslrootcert=" + privateCA.file, "ssl-mode=VERIFY_CA&ssl-ca=" + privateCA.file, true},
		{"trusted CA, name", public, "localhost", "sslmode=verify-ca", "ssl-mode=VERIFY_CA", true},
		{"trusted CA, system", public, "localhost", "sslrootcert=system", "tls=true", true},
		{"trusted CA, system and alias", public, "127.0.0.1", "sslmode=verify-ca&sslrootcert=system", "tls=true", false},
		{"trusted CA, name and hostaddr", public, "localhost", "sslmode=verify-ca&hostaddr=127.0.0.1", "", true},
		{"trusted CA, hostaddr without SNI", public, "localhost", "sslmode=verify-ca&hostaddr=127.0.0.1&sslsni=0", "", true},
		{"trusted CA, alias and the system's file", public, "127.0.0.1", "sslmode=verify-ca&sslrootcert=" + publicCA.file, "ssl-mode=VERIFY_CA&ssl-ca=" + publicCA.file, true},
		{"trusted CA, alias", public, "127.0.0.1", "sslmode=verify-ca", "ssl-mode=VERIFY_CA", false},
		{"another host, a public CA's file", otherHost, "localhost", "sslmode=verify-ca&sslrootcert=" + publicCA.file, "ssl-mode=VERIFY_CA&ssl-ca=" + publicCA.file, true},
		{"another host, no file", otherHost, "localhost", "sslmode=verify-ca", "ssl-mode=VERIFY_CA", false},
		{"another host, empty file name", otherHost, "localhost", "sslmode=verify-ca&sslrootcert=", "ssl-mode=VERIFY_CA&ssl-ca=", false},
		{"another host, hostaddr", otherHost, "localhost", "sslmode=verify-ca&hostaddr=127.0.0.1&sslsni=0", "", false},
		{"another host, full check", otherHost, "localhost", "sslmode=verify-full", "ssl-mode=VERIFY_IDENTITY", false},
		{"another CA than the file's", public, "localhost", "sslmode=verify-ca&sslrootcert=" + privateCA.file, "ssl-mode=VERIFY_CA&ssl-ca=" + privateCA.file, false},
		{"another CA, file implies the mode", public, "localhost", "sslmode=require&sslrootcert=" + privateCA.file, "ssl-ca=" + privateCA.file, false},
		{"private CA, full check and alias", private, "127.0.0.1", "sslmode=verify-full&sslrootcert=" + privateCA.file, "ssl-mode=VERIFY_IDENTITY&ssl-ca=" + privateCA.file, false},
	} {
		for scheme, query := range map[string]string{"postgres": c.postgres, "mysql": c.mysql} {
			if query == "" {
				continue
			}
			got, err := tryLogin(t, c.server, scheme, c.host, query)
			if got != c.gotPassword {
				t.Errorf("%s, %s: the server got the password: %t, want %t (%v)", c.name, scheme, got, c.gotPassword, err)
			}
			if c.server == otherHost && !c.gotPassword && !strings.Contains(Advice(err, ""), "for another host") {
				t.Errorf("%s, %s: the advice for %q is %q", c.name, scheme, err, Advice(err, ""))
			}
			if advice := Advice(err, ""); strings.Contains(advice, "verify-ca") && !strings.Contains(advice, "Only if the server's CA is private") {
				t.Errorf("%s, %s: the advice also recommends the file of a public CA: %q", c.name, scheme, advice)
			}
		}
	}
}

// As in libpq, PGREQUIRESSL stands for sslmode=require, which verifies the server if there is a CA file.
func TestTLS_PGREQUIRESSLVerifiesWithACAFile(t *testing.T) {
	ca := newAuthority(t)
	t.Setenv("HOME", t.TempDir())
	t.Setenv("PGREQUIRESSL", "1")
	t.Setenv("PGSSLROOTCERT", ca.file)
	for issuer, want := range map[*authority]bool{&ca: true, new(newAuthority(t)): false} {
		if got, err := tryLogin(t, issuer.issue(t), "postgres", "127.0.0.1", ""); got != want {
			t.Errorf("the server got the password: %t, want %t (%v)", got, want, err)
		}
	}
}

func TestTLS_RefusesARevocationListOnlyWhereLibpqUsesIt(t *testing.T) {
	home, verified := t.TempDir(), "host=db sslmode=verify-full sslrootcert="+newAuthority(t).file
	list := filepath.Join(home, ".postgresql", "root.crl")
	if err := errors.Join(os.Mkdir(filepath.Dir(list), 0o700), os.WriteFile(list, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ variable, value, dsn, advice string }{
		{"HOME", home, verified, "sslcrl="},
		{"PGSSLCRL", list, verified, "sslcrl="},
		{"PGSSLCRLDIR", home, verified, "sslcrldir="},
		{"PGSSLCRL", list, verified + " sslcrl=''", ""},
		{"PGSSLCRL", list + ".missing", verified, ""},
		{"PGSSLCRL", list, "host=db sslmode=require", ""},
	} {
		t.Run(c.variable, func(t *testing.T) {
			t.Setenv("HOME", t.TempDir())
			t.Setenv(c.variable, c.value)
			if _, err := postgresConfig(c.dsn); (err != nil) != (c.advice != "") || (err != nil && !strings.Contains(err.Error(), c.advice)) {
				t.Errorf("%s with %s: got %v, want the advice %q", c.dsn, c.value, err, c.advice)
			}
		})
	}
}
