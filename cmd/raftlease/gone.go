package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
)

// watchTime is for how long a database may be watched until it is known whether a node is there.
const watchTime = 10 * time.Second

func (c *cli) goneCommand() *cobra.Command {
	where := ""
	cmd := &cobra.Command{
		Use:   "gone PLACE...",
		Short: "Declare voters' disks permanently lost",
		Long: `Declares that the disk at each PLACE is permanently lost, for a cluster whose record is
in a database. Nodes never assume that an unreachable voter is lost. A node that is
waiting for missing voters logs the PLACE of each, in the form NODE/DISK.

If a majority of the voters is lost, the remaining nodes exit with code 67, and form a
new cluster when they are restarted. It grants nothing until all earlier leases have
expired ("raftlease cluster status" shows how long), and then issues larger tokens. Data
stored with leases is lost. Be certain: if a declared disk returns, its contents are
discarded.

The command connects to the database and needs no node. It rejects a voter that was seen
in the last ten seconds. If the database's clock was set back, that check takes ten
seconds.`,
		Example: `  export RAFTLEASE_CLUSTER=postgres://app@db/app#orders   # the same value as on the nodes
  raftlease cluster gone b/1f0c9a7be2d85e34 c/90d3c2ab5f6e7d18`,
		Args: cobra.MinimumNArgs(1),
		RunE: c.does(func(ctx context.Context, _ *cobra.Command, places []string) error {
			if err := c.checkTimeout(); err != nil {
				return err
			}
			if where == "" { // clusterAt would also suggest kinds of cluster that have no database
				var f lease.Faults
				f.Add("cluster", where, "DATABASE#NAME, the same value as on the nodes")
				return f.Err()
			}
			in, record, err := clusterAt(where)
			if err != nil {
				return err
			}
			defer record.Close()
			people, ok := in.Registry().(cluster.Declarer)
			if !ok {
				return usageError{fmt.Errorf("--cluster is %q, want DATABASE#NAME: this command applies only to a cluster whose record is in a database", where)}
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
					fmt.Fprintf(w, "Declared the disk %s permanently lost.\n", line(place))
				}
			})
		}),
	}
	cmd.Flags().StringVar(&where, "cluster", "", "`database#name` of the cluster record, as given to the nodes")
	variable(cmd.Flags(), "cluster")
	return cmd
}
