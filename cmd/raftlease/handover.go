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

func (c *cli) handoverCommand() *cobra.Command {
	var target string
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "handover NAME --to OWNER",
		Short: "Ask the holder to stop, and grant the lease to a waiter",
		Long: `Asks the holder of the lease NAME to stop. When it releases the lease, the owner named
by --to acquires it atomically. That owner must already be waiting. The holder learns of
the request at its next renewal; a program under "raftlease run" then gets SIGTERM.

The lease is never taken by force. Exit code 70 means that the holder did not release it
within --wait, but still may.

"raftlease waiters NAME" lists the waiters. The part of an owner before a slash, such as
the host name, is enough for --to.`,
		Example: "  raftlease handover nightly-report --to replica-b",
		Args:    cobra.ExactArgs(1),
		RunE: withBackend(c, c.connect, &wait, func(ctx context.Context, cluster *client.Client, args []string) error {
			if wait <= 0 {
				var f lease.Faults
				f.Add("wait", wait, "a positive duration, such as 1m")
				return f.Err()
			}
			target, err := resolveOwner(ctx, cluster, args[0], target)
			if err != nil {
				return err
			}
			token, err := cluster.Handover(ctx, args[0], target)
			if errors.Is(err, lease.ErrUnknownOutcome) && ctx.Err() == context.DeadlineExceeded {
				return fmt.Errorf("hand lease %q over to %q: %w: no release was reported within %v", args[0], target, lease.ErrUnknownOutcome, wait)
			} else if errors.Is(err, lease.ErrNotFound) {
				return explainFree(ctx, cluster, args[0], err)
			} else if err != nil {
				return err
			}
			return c.show(viewGrant(lease.Grant{Name: args[0], Owner: target, Token: token}), func(w io.Writer) {
				fmt.Fprintf(w, "Handed over lease %q to %q with token %d.\n", args[0], target, token)
			})
		}),
	}
	cmd.Flags().StringVar(&target, "to", "", "waiting owner that gets the lease")
	cmd.Flags().DurationVar(&wait, "wait", time.Minute, "how long the holder may take to stop")
	return cmd
}

// freeError reports a lease that exists, because it has data, but that has neither a holder nor waiters.
// It matches lease.ErrNotFound, as the cluster's response does.
type freeError struct{ name string }

func (e freeError) Error() string {
	return fmt.Sprintf("lease %q is free: it has no holder, only stored data", e.name)
}

func (freeError) Unwrap() error { return lease.ErrNotFound }

// explainFree replaces notFound with a freeError if "raftlease ls" lists the lease.
func explainFree(ctx context.Context, from store, name string, notFound error) error {
	r, err := from.Get(ctx, name)
	if err != nil || r.Held() {
		return notFound
	}
	return freeError{name}
}

// resolveOwner returns the first waiter, or else the holder, whose owner is prefix or begins with prefix and a
// slash. Without a match it returns prefix, which the cluster then rejects.
func resolveOwner(ctx context.Context, cluster *client.Client, name, prefix string) (string, error) {
	if err := lease.CheckHandover(name, prefix); err != nil {
		return "", err
	}
	waiting, err := cluster.Waiters(ctx, name)
	if err != nil {
		return "", err
	}
	r, err := cluster.Get(ctx, name)
	if err != nil && !errors.Is(err, lease.ErrNotFound) {
		return "", err
	}
	// The target already holds the lease if this command is a retry.
	for _, w := range append(waiting, lease.Waiting{Owner: r.Owner}) {
		if strings.HasPrefix(w.Owner+"/", prefix+"/") {
			return w.Owner, nil
		}
	}
	return prefix, nil
}
