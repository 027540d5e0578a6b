package cli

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

func (p *credentials) addFlags(flags *pflag.FlagSet) { AddSettingFlags(flags, p.Settings()) }

func flagName(setting string) string { return "--" + setting }

// LoadTLS returns a function that loads the certificates, or nil if no --tls-… flag is set. It calls that function once,
// so that a signal can end the wait for a pipe. It returns an error only then; the function reports all other problems.
func (c *Invocation) LoadTLS() (func() (*tls.Config, error), error) {
	load := c.TLS(flagName)
	if load == nil {
		return nil, nil
	}
	return untilSignal(c, func() (func() (*tls.Config, error), error) {
		_, _ = load()
		return load, nil
	})
}

// LoadSecret returns the secret of this process, or "" if it has none.
func (c *Invocation) LoadSecret() (string, error) {
	text, err := untilSignal(c, func() (string, error) {
		text, err := c.ReadSecret(c.LookupEnv, flagName)
		if err != nil {
			return "", UsageError(err)
		}
		return text, nil
	})
	if err != nil {
		return "", err
	}
	c.currentSecret = text
	return text, nil
}

// FollowSecretFile calls set with the new secret whenever the secret file changes, until ctx ends or stop is called.
func (c *Invocation) FollowSecretFile(ctx context.Context, set func(string) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	current := c.currentSecret
	var watcher sync.WaitGroup
	watcher.Go(func() {
		c.WatchSecret(ctx, flagName, current, set, func(err error) {
			fmt.Fprintln(c.Log, "raftlease: cannot reload the secret, keeping the previous one:", err)
		})
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}
