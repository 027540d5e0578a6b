package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cluster"
)

// watchTime is for how long a database may be watched until it is known whether a node is there.
const watchTime = 10 * time.Second

func (c *cli) goneCommand() *cobra.Command {
	where := ""
	cmd := &cobra.Command{
		Use:   "gone PLACE...",
		Short: "Say that the disks of voters are lost for ever",
		Long: `Says that the disk at each PLACE is lost for ever, in a cluster whose record is in a
database: silence alone never means that. A node that waits for lost voters logs
their places, NODE/DISK.

When a majority of the voters is lost, the nodes that are there stop with exit code 67,
and form a cluster anew when they are started again. It grants nothing before all
earlier leases are over, and then larger tokens; "cluster status" says how long that
takes. Data that was kept with leases is lost. So be certain: if the disks come back
after all, they are empty.

It goes to the database, and needs no node. A voter whose node was there within the
last ten seconds is refused. Where the clock of the database was set back, it takes ten
seconds to find that out.`,
		Example: `  export RAFTLEASE_CLUSTER=postgres://app@db/app#orders   # as the nodes have it
  raftlease cluster gone b/1f0c9a7be2d85e34 c/90d3c2ab5f6e7d18`,
		Args: cobra.MinimumNArgs(1),
		RunE: c.does(func(ctx context.Context, _ *cobra.Command, places []string) error {
			if err := c.checkTimeout(); err != nil {
				return err
			}
			in, record, err := clusterAt(where)
			if err != nil {
				return err
			}
			defer record.Close()
			people, ok := in.Registry().(cluster.Declarer)
			if !ok {
				return usageError{fmt.Errorf("--cluster %s: want one with a record in a database; with others a lost disk is noticed without a word", where)}
			}
			for _, place := range places {
				ctx, cancel := c.timed(ctx, c.timeout+watchTime)
				err := people.DeclareGone(ctx, place)
				cancel()
				if err != nil {
					return plainError{err}
				}
			}
			return c.show(map[string][]string{"gone": places}, func(w io.Writer) {
				for _, place := range places {
					fmt.Fprintf(w, "The disk at %s is lost.\n", line(place))
				}
			})
		}),
	}
	cmd.Flags().StringVar(&where, "cluster", "", "the `database#name` with the record, as the nodes have it")
	variable(cmd.Flags(), "cluster")
	return cmd
}
