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

// proof holds the credentials of this process.
type proof struct {
	nodeconfig.Credentials
	inUse string // the secret that was read last for a store or a node
}

func (p *proof) flags(flags *pflag.FlagSet) { settingFlags(flags, p.Settings()) }

func flagName(setting string) string { return "--" + setting }

// tls returns the source of certificates, nil without the flags for it.
func (p *proof) tls() func() (*tls.Config, error) { return p.TLS(flagName) }

// secret returns the secret of this process, "" for none.
func (c *cli) secret() (string, error) {
	text, err := c.ReadSecret(c.env, flagName)
	if err != nil {
		return "", usageError{err}
	}
	c.inUse = text
	return text, nil
}

// following passes the secret to set whenever its file changes, until ctx ends or the result is called.
func (c *cli) following(ctx context.Context, set func(string) error) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	current := c.inUse
	var watcher sync.WaitGroup
	watcher.Go(func() {
		c.WatchSecret(ctx, flagName, current, set, func(err error) {
			fmt.Fprintln(c.err, "raftlease: cannot reload the secret, keeping the previous one:", err)
		})
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}
