package nodeconfig

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/input"
	"github.com/raftlease/raftlease/transport/secure"
)

// SecretVariable holds the secret if no file is named. It has no flag, because every user of a machine
// can see the arguments of a process.
const SecretVariable = "RAFTLEASE_SECRET"

// reloadInterval is how often WatchSecret reads the file.
const reloadInterval = 2 * time.Second

// Credentials holds the settings with which a node or a client authenticates.
type Credentials struct {
	SecretFile                      string
	Insecure                        bool
	TLSName, TLSCert, TLSKey, TLSCA string
}

// A Namer returns the name by which errors refer to a setting: its flag or its variable.
type Namer func(setting string) string

// Settings returns the settings that are stored in c.
func (c *Credentials) Settings() []Setting {
	return []Setting{
		{"secret-file", &c.SecretFile, Path, "file with the secret, reloaded when it changes; or set " + SecretVariable},
		{"insecure", &c.Insecure, input.Bool, "allow unauthenticated, unencrypted connections beyond loopback"},
		{"tls-name", &c.TLSName, plainValue, "use certificates instead of a secret: the DNS `name` in every node's certificate"},
		{"tls-cert", &c.TLSCert, Path, "PEM file with this process's certificate"},
		{"tls-key", &c.TLSKey, Path, "PEM file with its private key"},
		{"tls-ca", &c.TLSCA, Path, "PEM file of trusted CA certificates"},
	}
}

func (c *Credentials) hasTLS() bool { return c.TLSName+c.TLSCert+c.TLSKey+c.TLSCA != "" }

// TLS returns the source of certificates, or nil if no setting asks for them.
func (c *Credentials) TLS(name Namer) func() (*tls.Config, error) {
	if !c.hasTLS() {
		return nil
	}
	if c.TLSName == "" {
		return func() (*tls.Config, error) {
			return nil, fmt.Errorf("%s is required with %s, %s and %s: pass the DNS name that is in every node's certificate, such as leases.example",
				name("tls-name"), name("tls-cert"), name("tls-key"), name("tls-ca"))
		}
	}
	return secure.Files(c.TLSName, c.TLSCert, c.TLSKey, c.TLSCA)
}

// ReadSecret returns the secret in the file or else in SecretVariable, or "" if there is none. A file or a
// variable that was meant to hold a secret never results in unencrypted connections.
func (c *Credentials) ReadSecret(env func(string) (string, bool), name Namer) (string, error) {
	if c.SecretFile != "" {
		return c.readSecretFile(name)
	}
	text, set := env(SecretVariable)
	text = cmp.Or(secretsIn(text), input.Value(text))
	if set && text == "" && c.Insecure && !c.hasTLS() {
		return "", fmt.Errorf("variable %s is set but empty, so %s would allow unencrypted connections: "+
			"set it to the secret, or unset it to run without one", SecretVariable, name("insecure"))
	}
	return text, nil
}

func (c *Credentials) readSecretFile(name Namer) (string, error) {
	text, err := secure.ReadPrivate(c.SecretFile)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name("secret-file"), err)
	}
	secrets := secretsIn(string(text))
	if secrets == "" {
		return "", fmt.Errorf(`%s: %s contains no secret; generate one with "raftlease secret"`, name("secret-file"), c.SecretFile)
	}
	return secrets, nil
}

// secretsIn returns the secrets in a file or variable, separated by single spaces.
func secretsIn(text string) string { return strings.Join(input.List(text), " ") }

// WatchSecret calls set whenever the file holds a secret other than current, until ctx ends. It reports each failure to
// read or to set once, and keeps trying. It returns at once if there is no file, or if the file is a pipe, which can be
// read only once.
func (c *Credentials) WatchSecret(ctx context.Context, name Namer, current string, set func(string) error, report func(error)) {
	if s, err := os.Stat(c.SecretFile); c.SecretFile == "" || err == nil && !s.Mode().IsRegular() {
		return
	}
	reported := ""
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		text, err := c.readSecretFile(name)
		if err == nil && text != current {
			err = set(text)
		}
		if err == nil {
			current, reported = text, ""
		} else if err.Error() != reported {
			reported = err.Error()
			report(err)
		}
	}
}
