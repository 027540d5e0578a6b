package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/node/backup"
	"github.com/raftlease/raftlease/lease"
)

func (c *cli) snapshotCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Save, inspect and restore backups",
		Example: `  raftlease snapshot save orders.backup
  raftlease snapshot inspect orders.backup`,
		Args: cobra.ArbitraryArgs,
		RunE: c.runCommandGroup,
	}
	cmd.AddCommand(c.saveCommand(), c.inspectCommand(), c.restoreCommand())
	return cmd
}

// openBackup opens a backup file, or standard input for "-".
func (c *cli) openBackup(path string) (io.ReadCloser, error) {
	if path == "-" {
		return io.NopCloser(c.in), nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, localError{err}
	}
	return f, nil
}

func (c *cli) inspectCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "inspect FILE",
		Short: "Verify and summarize a backup",
		Long: `Reads all of FILE, and summarizes its contents or reports why it is invalid. FILE may
be - for standard input.`,
		Example: `  raftlease snapshot inspect orders.backup`,
		Args:    cobra.ExactArgs(1),
		RunE: c.withSignals(func(_ context.Context, _ *cobra.Command, args []string) error {
			f, err := c.openBackup(args[0])
			if err != nil {
				return err
			}
			defer f.Close()
			info, err := raftlease.InspectSnapshot(f)
			if err != nil {
				return localError{fmt.Errorf("file %s: %w", args[0], err)}
			}
			return c.showSnapshot(info)
		}),
	}
}

func addWaitFlag(flags *pflag.FlagSet, wait *time.Duration) {
	flags.DurationVar(wait, "wait", 0, "longest TTL in use; nothing is granted for this long")
}

// offlineError gives err the right exit code for a command that works on files and contacts no cluster: 2 for invalid
// input, and 1 otherwise.
func offlineError(err error) error {
	if errors.Is(err, lease.ErrInvalid) {
		return err
	}
	return localError{err}
}

func (c *cli) recoverCommand() *cobra.Command {
	wait, yes := time.Duration(0), false
	cmd := &cobra.Command{
		Use:   "recover DIR --wait DURATION",
		Short: "Start a new cluster from a surviving node, after the majority is lost",
		Long: `Use this when most voters have permanently lost their disks. DIR is the data directory
of a surviving node, which must be stopped. If several survived, choose the one with the
highest log index. The command shows what will be kept and lost, and asks for
confirmation.

Do not use it if a majority can still be started, because that loses nothing.

"raftlease snapshot restore --help" explains --wait.`,
		Example: `  raftlease cluster recover /var/lib/orders --wait 1m`,
		Args:    cobra.ExactArgs(1),
		RunE: c.withSignals(func(_ context.Context, _ *cobra.Command, args []string) error {
			info, err := raftlease.InspectDirectory(args[0])
			if err != nil {
				return offlineError(err)
			}
			if !yes {
				c.explainRecovery(info)
				fmt.Fprint(c.err, "\nContinue? [y/N] ")
				answer := ""
				if _, err := fmt.Fscanln(c.in, &answer); err != nil || !strings.EqualFold(answer, "y") && !strings.EqualFold(answer, "yes") {
					return localError{errors.New("recovery canceled, nothing was changed; to confirm, answer y or pass --yes")}
				}
			}
			info, err = raftlease.Recover(args[0], wait)
			if err != nil {
				return offlineError(err)
			}
			return c.showNewCluster(info, args[0])
		}),
	}
	addWaitFlag(cmd.Flags(), &wait)
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return cmd
}

// explainRecovery explains what a recovery from this one data directory keeps and loses.
func (c *cli) explainRecovery(i raftlease.SnapshotInfo) {
	fmt.Fprintf(c.err, "This directory belongs to node %s and has the cluster's state up to log index %d.\n", text.EscapeLine(i.Node), i.Index)
	fmt.Fprintf(c.err, "Kept: the data stored under %s. Fencing tokens continue to increase.\n", text.Plural(i.WithData, "name"))
	fmt.Fprintf(c.err, "Lost: all leases (%d known to this node). Their holders may keep working until their TTLs expire.\n", i.Leases)
	for _, m := range i.Others {
		fmt.Fprintf(c.err, "Lost: any writes that %s at %s acknowledged but this node did not receive.\n", text.EscapeLine(m.ID), text.EscapeLine(m.Address))
	}
	fmt.Fprintln(c.err, "Warning: never start the other nodes with their old data directories while they cannot reach this node.")
	fmt.Fprintln(c.err, "A majority of them would resume the old cluster, and two clusters would grant the same leases.")
}

// snapshotView is the JSON summary of a backup, with durations in milliseconds.
type snapshotView struct {
	Saved     time.Time `json:"saved,omitzero"`
	Node      string    `json:"node"`
	Cluster   string    `json:"cluster"`
	Index     uint64    `json:"index"`
	Names     int       `json:"names"`
	WithData  int       `json:"withData"`
	Data      int       `json:"data"`
	Leases    int       `json:"leases"`
	Longest   int64     `json:"longest"`
	NextToken uint64    `json:"nextToken"`
}

func newSnapshotView(i raftlease.SnapshotInfo) snapshotView {
	return snapshotView{i.Saved, i.Node, i.Cluster, i.Index, i.Names, i.WithData, i.Data, i.Leases, i.Longest.Milliseconds(), i.NextToken}
}

func (c *cli) showSnapshot(i raftlease.SnapshotInfo) error {
	return c.show(newSnapshotView(i), func(w io.Writer) {
		saved := i.Saved.Format("2006-01-02 15:04:05 MST")
		if backup.IsTable(i.Cluster) {
			text.WriteRow(w, "saved", saved+" from "+text.EscapeLine(i.Node))
		} else {
			text.WriteRow(w, "saved", saved+" by node "+text.EscapeLine(i.Node))
			text.WriteRow(w, "cluster", fmt.Sprintf("%s, up to log index %d", i.Cluster, i.Index))
		}
		text.WriteRow(w, "data", fmt.Sprintf("%s under %s", text.FormatBytes(i.Data), text.Plural(i.WithData, "name")))
		text.WriteRow(w, "leases", fmt.Sprintf("%d, longest TTL %v (leases are not restored)", i.Leases, i.Longest))
	})
}

func (c *cli) showNewCluster(i raftlease.SnapshotInfo, dir string) error {
	return c.show(newSnapshotView(i), func(w io.Writer) {
		fmt.Fprintf(w, "Data directory %q is ready for a new cluster. It contains the data stored under %s.\n", dir, text.Plural(i.WithData, "name"))
		fmt.Fprintln(w, "Start one node with this data directory, and the other nodes with empty ones.")
	})
}
