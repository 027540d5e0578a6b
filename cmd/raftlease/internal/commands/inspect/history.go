package inspect

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/network/wire"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

func newHistoryCommand(c *cli.Invocation) *cobra.Command {
	var since time.Duration
	cmd := &cobra.Command{
		Use:   "history [NAME]",
		Short: "Show the past holders of leases",
		Long: `Lists the grants of the lease NAME, or of all leases, in order. Each has its
owner and token, when it began and ended, why it ended, and how long the owner
waited.

OUTCOME is how the holder's job ended: succeeded, failed, or interrupted, for
example by a deployment. It is "-" if the holder reported no outcome, because it
crashed, lost its lease, ran no job, or ran a shard that moved to another
replica.

For the recent runs that "raftlease jobs show" lists, OUTCOME comes from the
job's record instead, and can also be canceled or crashed. That does not apply
to the runs of shards.

The cluster keeps the last 4096 ended grants, and at most 64 per lease. The
command lists these together with the current grants. If there are more than
4096 in all, it lists only the latest 4096.

Every member stores the history, and can return it even without a majority.

The order is exact. The times come from the clock of the leader at the time, so
after a leader change a lease may seem to end before it began. JSON has them in
milliseconds since 1970.`,
		Example: `  raftlease history orders/report
  raftlease history --since 1h
  raftlease history -o json | jq '.holdings[] | select(.end == "expired")'`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.WithCluster(func(ctx context.Context, backend *client.Client, args []string) error {
			if since < 0 {
				var f lease.Faults
				f.Add("since", since, "a non-negative duration, such as 1h")
				return f.Err()
			}
			holdings, err := backend.History(ctx, cli.OptionalArg(args), since)
			if err != nil {
				return err
			}
			all, _ := staleJobs(ctx, backend, cli.OptionalArg(args)) // the history is worth printing without them
			applyJobOutcomes(holdings, all)
			return c.Show(&pb.HistoryResponse{Holdings: wire.HoldingMessages(holdings)}, func(w io.Writer) {
				if len(holdings) == 0 {
					fmt.Fprintln(w, "The history has no matching grants.")
					return
				}
				text.WriteRow(w, "NAME", "OWNER", "TOKEN", "SINCE", "UNTIL", "HELD", "END", "WAITED", "OUTCOME")
				for _, h := range holdings {
					text.WriteRow(w, h.Name, h.Owner, h.Token, formatTime(h.Since), formatTime(h.Until), formatHeldTime(h), cmp.Or(h.End, "-"), text.DurationOrDash(h.Waited),
						cmp.Or(text.EscapeLine(string(h.Outcome)), "-"))
				}
			})
		}),
	}
	cmd.Flags().DurationVar(&since, "since", 0, "omit grants that ended longer ago than this; 0 shows all")
	return cmd
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Format(time.DateTime)
}

// formatHeldTime returns how long the grant h lasted, or has lasted so far. The start and the end may come from
// different clocks, so a negative result is shown as 0.
func formatHeldTime(h lease.Holding) string {
	switch {
	case h.Since.IsZero():
		return "-"
	case h.Until.IsZero():
		return text.FormatDuration(max(time.Since(h.Since), 0).Truncate(time.Millisecond))
	}
	return text.FormatDuration(max(h.Until.Sub(h.Since), 0))
}
