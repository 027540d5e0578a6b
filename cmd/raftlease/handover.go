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
	var to string
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "handover NAME --to OWNER",
		Short: "Ask the holder to finish, and give the lease to a waiting owner",
		Long: `Asks the holder of the lease NAME to finish, and gives the lease to the owner --to,
who has to be waiting for it, in one commit with the release. The holder hears of
it with its next renewal; a program under "raftlease run" is stopped by SIGTERM.

Nothing is taken from a holder that does not finish. Exit code 70 means that it
has not within --wait: it was asked, and may still do so.

"raftlease waiters NAME" shows who waits. The begin of an owner up to a / is enough,
such as the host.`,
		Example: "  raftlease handover nightly-report --to replica-b",
		Args:    cobra.ExactArgs(1),
		RunE: asks(c, c.connect, &wait, func(ctx context.Context, cluster *client.Client, args []string) error {
			if wait <= 0 {
				var f lease.Faults
				f.Add("wait", wait, "more than 0, such as 1m")
				return f.Err()
			}
			to, err := fullOwner(ctx, cluster, args[0], to)
			if err != nil {
				return err
			}
			token, err := cluster.Handover(ctx, args[0], to)
			if err != nil {
				return err
			}
			return c.show(viewGrant(lease.Grant{Name: args[0], Owner: to, Token: token}), func(w io.Writer) {
				fmt.Fprintf(w, "The lease %q went to %q with token %d.\n", args[0], to, token)
			})
		}),
	}
	cmd.Flags().StringVar(&to, "to", "", "the owner that is to have it, one of those who wait for it")
	cmd.Flags().DurationVar(&wait, "wait", time.Minute, "how long the holder may take to finish")
	return cmd
}

// fullOwner returns the first who waits for the lease name, or has it, and whose name is begin or
// goes on with a / behind it. Without one it is begin itself, which the cluster refuses.
func fullOwner(ctx context.Context, cluster *client.Client, name, begin string) (string, error) {
	if err := lease.CheckHandover(name, begin); err != nil {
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
	for _, w := range append(waiting, lease.Waiting{Owner: r.Owner}) { // who has it got it by the same command
		if strings.HasPrefix(w.Owner+"/", begin+"/") {
			return w.Owner, nil
		}
	}
	return begin, nil
}
