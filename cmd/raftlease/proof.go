package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease/internal/input"
	"github.com/raftlease/raftlease/transport/secure"
)

// secretVariable has a secret where --secret-file names none. There is no flag for it:
// everybody on a machine can see the arguments of a process.
const secretVariable = "RAFTLEASE_SECRET"

// proof says how this process and a cluster prove to each other who they are.
type proof struct {
	secretFile          string
	inUse               string // the secret that was read last for a store or a node
	insecure            bool
	name, cert, key, ca string // of TLS
}

func (p *proof) flags(flags *pflag.FlagSet) {
	flags.StringVar(&p.secretFile, "secret-file", "", "file with the secret, reloaded when it changes; or set "+secretVariable)
	flags.BoolVar(&p.insecure, "insecure", false, "allow unauthenticated, unencrypted connections beyond loopback")
	flags.StringVar(&p.name, "tls-name", "", "use certificates instead of a secret: the DNS `name` in every node's certificate")
	flags.StringVar(&p.cert, "tls-cert", "", "PEM file with this process's certificate")
	flags.StringVar(&p.key, "tls-key", "", "PEM file with its private key")
	flags.StringVar(&p.ca, "tls-ca", "", "PEM file of trusted CA certificates")
	variable(flags, "secret-file", "insecure", "tls-name", "tls-cert", "tls-key", "tls-ca")
}

// tls returns the source of certificates, nil without the flags for it.
func (p *proof) tls() func() (*tls.Config, error) {
	if p.name+p.cert+p.key+p.ca == "" {
		return nil
	}
	if p.name == "" {
		return func() (*tls.Config, error) {
			return nil, errors.New("--tls-name is required with --tls-cert, --tls-key and --tls-ca: pass the DNS name that is in every node's certificate, such as leases.example")
		}
	}
	return secure.Files(p.name, p.cert, p.key, p.ca)
}

// secret returns the secret of this process, "" for none.
func (c *cli) secret() (text string, err error) {
	c.inUse, err = c.readSecret()
	return c.inUse, err
}

func (c *cli) readSecret() (string, error) {
	if c.secretFile == "" {
		text, set := c.env(secretVariable)
		text = cmp.Or(secretsIn(text), input.Value(text)) // a value without a secret in it must not mean plain text
		if set && text == "" && c.insecure && c.tls() == nil {
			return "", usageError{errors.New("variable " + secretVariable + " is set but empty, so --insecure would allow unencrypted connections: " +
				"set it to the secret, or unset it to run without one")}
		}
		return text, nil
	}
	text, err := secure.ReadPrivate(c.secretFile)
	if err != nil {
		return "", usageError{fmt.Errorf("--secret-file: %w", err)}
	}
	if secretsIn(string(text)) == "" { // which must not count as none
		return "", usageError{errors.New("--secret-file: " + c.secretFile + ` contains no secret; generate one with "raftlease secret"`)}
	}
	return secretsIn(string(text)), nil
}

// secretsIn returns the secrets in a file or variable, separated by single spaces.
func secretsIn(text string) string { return strings.Join(input.List(text), " ") }

// secretPause is the time between two looks at the file of the secret.
const secretPause = 2 * time.Second

// follow gives set the secret each time that its file has changed, until ctx ends. One
// that set does not take changes nothing.
func (c *cli) follow(ctx context.Context, last string, set func(string) error) {
	if s, err := os.Stat(c.secretFile); err != nil || !s.Mode().IsRegular() {
		return // no file, or a pipe, which is read once
	}
	told := ""
	tick := time.NewTicker(secretPause)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		text, err := c.readSecret()
		if err == nil && text != last {
			if err = set(text); err == nil {
				last = text
			}
		}
		if err == nil {
			told = ""
		} else if err.Error() != told {
			told = err.Error()
			fmt.Fprintln(c.err, "raftlease: cannot reload the secret, keeping the previous one:", err)
		}
	}
}

// following is follow in the background. Call the result to end it.
func (c *cli) following(ctx context.Context, set func(string) error) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	done, last := make(chan struct{}), c.inUse
	go func() {
		defer close(done)
		c.follow(ctx, last, set)
	}()
	return func() {
		cancel()
		<-done
	}
}
