package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/internal/access"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/secure"
)

func (c *cli) authCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "auth",
		Short:   "Look what clients may do",
		Example: "  raftlease auth check billing/eu --as billing --rules rules",
		Args:    cobra.ArbitraryArgs,
		RunE:    c.onlyCommands,
	}
	cmd.AddCommand(c.authCheckCommand())
	return cmd
}

func (c *cli) authCheckCommand() *cobra.Command {
	var path, client, to string
	cmd := &cobra.Command{
		Use:   "check NAME",
		Short: "Say whether a client may use a lease, and by which rule",
		Long: `Says in a sentence whether a client may hold the lease NAME, or with --to read whether it
may read it. It asks no node: it reads a file with rules, as nodes do that have it as
--rules. A rule is a line with a client, "hold" or "read", and names of leases:

  # client   may    leases
  billing    hold   billing invoices
  reports    read   billing
  *          read   public

A name covers the lease that has it and all below it: billing covers billing/eu, and not
billings. "hold" is to acquire, renew and release a lease and to put its data, and
contains "read": to get, list and watch it, to see who waits and who had it. * stands for all
clients, or for all leases. What no line allows is denied. Nodes and operators are bound
by no rule.

A client proves its name by the secret that "raftlease secret --client NAME" makes for it, or by
a certificate for NAME.client.leases.example (--tls-name leases.example).

Exit code 0 means that it may, 77 that it may not.`,
		Example: `  raftlease auth check billing/eu --as billing --rules rules
  raftlease auth check billing/eu --as reports --to read --rules rules`,
		Args: cobra.ExactArgs(1),
		RunE: c.does(func(_ context.Context, _ *cobra.Command, args []string) error {
			var f lease.Faults
			f.Name(args[0])
			if client != "" && !secure.IsName(client) {
				f.Add("as", client, secure.WantName)
			}
			right := access.Hold
			if to == access.Read.String() {
				right = access.Read
			} else if to != right.String() {
				f.Add("to", to, "hold or read")
			}
			if err := f.Err(); err != nil {
				return err
			}
			if path == "" {
				return usageError{errors.New("--rules: want the file with the rules, as the nodes have it")}
			}
			file, err := access.Open(path)
			if err != nil {
				return usageError{fmt.Errorf("--rules: %w", err)}
			}
			allowed, why := file.Rules().Allow(client, right, args[0]), file.Rules().Explain(client, right, args[0])
			if err := c.show(map[string]any{"allowed": allowed, "why": why}, func(w io.Writer) { fmt.Fprintln(w, why) }); err != nil {
				return err
			}
			if !allowed {
				return exitStatus{exitDenied}
			}
			return nil
		}),
	}
	flags := cmd.Flags()
	flags.StringVar(&client, "as", "", "the name of the client (default: one without a name)")
	flags.StringVar(&to, "to", "hold", "what it wants: hold or read")
	flags.StringVar(&path, "rules", "", "the `file` with the rules")
	variable(flags, "rules")
	return cmd
}
