package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// anyTTL leaves the check of a ttl to the store, which has limits of its own.
var anyTTL = lease.Limits{MinTTL: time.Millisecond, MaxTTL: 365 * 24 * time.Hour}

// asks makes a cobra function of a command that asks a store. Its ctx ends after
// --timeout.
func (c *cli) asks(f func(ctx context.Context, to store, args []string) error) func(*cobra.Command, []string) error {
	return asks(c, c.open, &c.timeout, f)
}

// asksCluster is asks for a command that needs a cluster.
func (c *cli) asksCluster(f func(ctx context.Context, to *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return asks(c, c.connect, &c.timeout, f)
}

// asks makes a cobra function of a command that asks the store of open. Its ctx
// ends after limit, the value of a flag, if that is not nil.
func asks[S io.Closer](c *cli, open func() (S, error), limit *time.Duration,
	f func(ctx context.Context, to S, args []string) error,
) func(*cobra.Command, []string) error {
	return c.does(func(ctx context.Context, _ *cobra.Command, args []string) error {
		to, err := open()
		if err != nil {
			return err
		}
		defer to.Close()
		if limit != nil {
			timed, cancel := c.timed(ctx, *limit)
			defer cancel()
			ctx = timed
		}
		return f(ctx, to, args)
	})
}

// connect returns a client of the cluster at --addr.
func (c *cli) connect() (*client.Client, error) {
	if c.store != "" {
		return nil, usageError{errors.New("this command requires a cluster (--addr) and is not supported by a SQL store (--store)")}
	}
	// Splitting the list may have cut a password into pieces, which errors about addresses would show.
	if all := strings.Join(c.addrs, ","); databaseURL.MatchString(all) || strings.ContainsAny(all, "@=") {
		return nil, usageError{errors.New("--addr or RAFTLEASE_ADDR looks like a database URL, want a list of host:port; for a SQL store, set RAFTLEASE_STORE instead")}
	}
	if err := c.checkTimeout(); err != nil {
		return nil, err
	}
	secret, err := c.secret()
	if err != nil {
		return nil, err
	}
	return client.Open(client.Config{
		Addrs: c.addrs, Limits: anyTTL, Secret: secret, TLS: c.tls(), Insecure: c.Insecure, Logger: teller{c},
		// A member that does not answer must not use up the whole time.
		AttemptTimeout: min(c.timeout/2+1, 5*time.Second),
	})
}

func (c *cli) checkTimeout() error {
	var f lease.Faults
	if c.timeout <= 0 {
		f.Add("timeout", c.timeout, "a positive duration, such as 10s")
	}
	return f.Err()
}

// timed bounds ctx, and says so in errors.
func (c *cli) timed(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("timed out after %v", limit))
}

// teller says on stderr what a client has to tell: a command may wait for long, and a holder would
// hear of an outage with its next renewal.
type teller struct{ *cli }

// Info implements client.Logger.
func (t teller) Info(msg string, _ ...any) { fmt.Fprintln(t.err, "raftlease:", msg) }

// Warn implements client.Logger.
func (t teller) Warn(msg string, args ...any) {
	fmt.Fprintf(t.err, "raftlease: %s: %v\n", msg, args[len(args)-1])
}
