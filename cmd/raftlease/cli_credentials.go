package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"sync"

	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease/internal/nodeconfig"
)

const secretVariable = nodeconfig.SecretVariable

// credentials holds the secret and the certificate settings of this process.
type credentials struct {
	nodeconfig.Credentials
	currentSecret string // the secret most recently read for a client or a node
}

func (p *credentials) addFlags(flags *pflag.FlagSet) { addSettingFlags(flags, p.Settings()) }

func flagName(setting string) string { return "--" + setting }

// tlsSource returns a function that loads the certificates, or nil if no --tls-… flag is set.
func (p *credentials) tlsSource() func() (*tls.Config, error) { return p.TLS(flagName) }

// loadSecret returns the secret of this process, or "" if it has none.
func (c *cli) loadSecret() (string, error) {
	text, err := c.ReadSecret(c.lookupEnv, flagName)
	if err != nil {
		return "", usageError{err}
	}
	c.currentSecret = text
	return text, nil
}

// followSecretFile calls set with the new secret whenever the secret file changes, until ctx ends or stop is called.
func (c *cli) followSecretFile(ctx context.Context, set func(string) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	current := c.currentSecret
	var watcher sync.WaitGroup
	watcher.Go(func() {
		c.WatchSecret(ctx, flagName, current, set, func(err error) {
			fmt.Fprintln(c.log, "raftlease: cannot reload the secret, keeping the previous one:", err)
		})
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}
