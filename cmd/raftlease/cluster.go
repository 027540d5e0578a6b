package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
)

func (c *cli) clusterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Inspect and change the cluster",
		Example: `  raftlease cluster status
  raftlease cluster remove d
  raftlease cluster transfer b`,
		Args: cobra.ArbitraryArgs,
		RunE: c.runCommandGroup,
	}
	cmd.AddCommand(c.statusCommand(), c.healthCommand(), c.removeCommand(), c.goneCommand(), c.transferCommand(), c.breakCommand(), c.recoverCommand())
	cmd.AddCommand(c.addCommand(), c.promoteCommand())
	return cmd
}

func (c *cli) removeCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "remove ID",
		Short: "Remove a member from the cluster",
		Long: `Removes the node ID from the cluster. If the node is running, it stops. Its leases remain
held until they expire.`,
		Example: "  raftlease cluster remove d",
		Args:    cobra.ExactArgs(1),
		RunE: c.withCluster(func(ctx context.Context, backend *client.Client, args []string) error {
			status, err := backend.Status(ctx, "")
			if err != nil {
				return err
			}
			var ids []string
			for _, m := range status.Members {
				ids = append(ids, m.ID, m.Server)
			}
			if !slices.Contains(ids, args[0]) {
				return localError{fmt.Errorf("%q is not a member of the cluster; list the members with: raftlease cluster status", args[0])}
			}
			if err := backend.RemoveMember(ctx, args[0]); err != nil {
				return err
			}
			return c.show(map[string]string{"id": args[0]}, func(w io.Writer) {
				fmt.Fprintf(w, "Removed %s from the cluster.\n", text.EscapeLine(args[0]))
			})
		}),
	}
}

func (c *cli) transferCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "transfer [ID]",
		Short: "Transfer leadership to another voter",
		Long: `Transfers leadership to the voter ID, or without ID to any available voter. Holders keep
their leases.`,
		Example: "  raftlease cluster transfer\n  raftlease cluster transfer b",
		Args:    cobra.MaximumNArgs(1),
		RunE: c.withCluster(func(ctx context.Context, backend *client.Client, args []string) error {
			leader, err := backend.Transfer(ctx, optionalArg(args))
			if err != nil {
				return err
			}
			return c.show(map[string]string{"leaderId": leader}, func(w io.Writer) {
				fmt.Fprintf(w, "Member %s is now the leader.\n", text.EscapeLine(leader))
			})
		}),
	}
}
