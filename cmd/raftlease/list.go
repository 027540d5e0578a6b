package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

func (c *cli) listCommand() *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:     "ls [PREFIX]",
		Aliases: []string{"list"},
		Short:   "List leases",
		Long: `Lists the leases whose names begin with PREFIX, sorted by name. It includes free leases
that have data. With --stale, the member responds from its own state, which may be out
of date.`,
		Example: `  raftlease ls
  raftlease ls reports/ -o json | jq -r '.leases[].name'`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.asks(func(ctx context.Context, to store, args []string) error {
			prefix := optional(args)
			var rs []lease.Record
			var index uint64
			var err error
			if stale {
				var at *client.Client
				if at, err = member(to); err == nil {
					rs, index, err = at.ListStale(ctx, prefix)
				}
			} else {
				rs, err = to.List(ctx, prefix)
			}
			if err != nil {
				return err
			}
			v := &pb.ListResponse{Leases: wire.Leases(rs), AppliedIndex: index}
			return c.show(v, func(w io.Writer) { tableOfRecords(w, rs, prefix) })
		}),
	}
	staleFlag(cmd, &stale)
	return cmd
}

func tableOfRecords(w io.Writer, rs []lease.Record, prefix string) {
	switch {
	case len(rs) > 0:
		row(w, "NAME", "OWNER", "TOKEN", "TTL", "REMAINING", "DATA")
		for _, r := range rs {
			rowOfRecord(w, r)
		}
	case prefix != "":
		fmt.Fprintf(w, "No leases found with the prefix %q.\n", prefix)
	default:
		fmt.Fprintln(w, "No leases found.")
	}
}

// optional is an argument that may be missing.
func optional(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}
