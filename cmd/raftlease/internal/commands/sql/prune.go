package sql

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/database"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/lease"
)

// pruneView is the JSON output of "sql prune".
type pruneView struct {
	Table   string `json:"table"`
	Read    int64  `json:"read"`
	Deleted int64  `json:"deleted"`
}

// pruneProgressInterval is the time between two lines of progress.
const pruneProgressInterval = 2 * time.Second

func newPruneCommand(c *cli.Invocation) *cobra.Command {
	var age time.Duration
	open := func() (cli.TableStore, error) {
		if age < rowdata.MinRetention {
			var f lease.Faults
			f.Add("older-than", age, "at least 1m, such as 24h")
			return cli.TableStore{}, f.Err()
		}
		return c.OpenTable()
	}
	cmd := &cobra.Command{
		Use:   "prune --older-than DURATION",
		Short: "Delete the old rows of free leases from the table at --store",
		Long: `Deletes each row of the table at --store that is free, has no data, has not changed for
--older-than, and whose token is that far behind the database's clock. Tokens keep rising,
unless that clock is later set back by more than --older-than.

It works in small steps, so the service can keep running, and prints its progress on
stderr. --timeout limits each statement. It is safe to interrupt and to repeat. The user
needs the DELETE privilege. A sealed table is not changed.

A service does the same in the background if it sets sqlstore.Config.Retention.`,
		Example: `  raftlease sql prune --older-than 24h --store postgres://app@db/app`,
		Args:    cobra.NoArgs,
		RunE: cli.WithBackend(c, open, nil, func(ctx context.Context, table cli.TableStore, _ []string) error {
			return pruneTable(ctx, c, table, age)
		}),
	}
	cmd.Flags().DurationVar(&age, "older-than", 0, "delete rows that have not changed for this long; at least 1m (required)")
	c.SetAdvisers(cmd, adviseOnPrune)
	return cmd
}

// adviseOnPrune is a cli.Adviser. It leaves out cli.NotExecuted, because the steps before the failed one were executed.
func adviseOnPrune(_ *cobra.Command, err error, _ string) string {
	if cli.ExitCode(err) == cli.ExitUnavailable {
		return database.Advice(err)
	}
	return ""
}

// pruneTable makes one pass over the table. After an error, it reports what it has deleted on stderr.
func pruneTable(ctx context.Context, c *cli.Invocation, table cli.TableStore, age time.Duration) error {
	// The store retries a locked database until the context ends, so each step gets a time limit.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := c.Timeout + rowdata.MaxPrunePause
	stalled := time.AfterFunc(limit, func() { cancel(fmt.Errorf("timed out after %v", c.Timeout)) })
	defer stalled.Stop()
	var printed time.Time
	total, err := rowdata.PrunerFor(table.Store).Prune(ctx, age, func(p rowdata.Progress) {
		stalled.Reset(limit)
		if time.Since(printed) >= pruneProgressInterval {
			printed = time.Now()
			fmt.Fprintf(c.Err, "raftlease: deleted %s so far\n", describeProgress(p))
		}
	})
	if err != nil {
		if total.Deleted > 0 {
			fmt.Fprintf(c.Err, "raftlease: stopped after deleting %s\n", describeProgress(total))
		}
		return err
	}
	return c.Show(pruneView{Table: c.Table, Read: total.Read, Deleted: total.Deleted}, func(w io.Writer) {
		fmt.Fprintf(w, "Deleted %s from table %s.\n", describeProgress(total), c.Table)
	})
}

func describeProgress(p rowdata.Progress) string {
	return fmt.Sprintf("%d of %s", p.Deleted, text.Plural(int(p.Read), "row"))
}
