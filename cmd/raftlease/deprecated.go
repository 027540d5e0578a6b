package main

//lint:file-ignore SA1019 This file keeps the deprecated flags and commands working.

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
)

// addDeprecatedNodeFlags adds --peers, --join and --advertise as hidden flags. The node logs that they are deprecated.
func addDeprecatedNodeFlags(flags *pflag.FlagSet, cfg *raftlease.Config) {
	flags.Var((*peersFlag)(&cfg.Peers), "peers", "deprecated: use --cluster founders:host:port,…")
	flags.StringVar(&cfg.Join, "join", "", "deprecated: use the same --cluster as the other nodes")
	flags.StringVar(&cfg.Advertise, "advertise", "", "deprecated: a node learns its own address")
	for _, name := range []string{"peers", "join", "advertise"} {
		bindEnvVariables(flags, name)
		flags.Lookup(name).Hidden = true
	}
}

// parseClusterOrDeprecated is like parseCluster, but accepts --peers or --join instead of --cluster.
func parseClusterOrDeprecated(value string, cfg raftlease.Config) (raftlease.Cluster, io.Closer, error) {
	if value == "" && (len(cfg.Peers) > 0 || cfg.Join != "") {
		return raftlease.Cluster{}, io.NopCloser(nil), nil
	}
	return parseCluster(value)
}

// peersFlag is the value of --peers, in the form id=host:port,….
type peersFlag map[string]string

// String implements pflag.Value.
func (p *peersFlag) String() string {
	var parts []string
	for _, id := range slices.Sorted(maps.Keys(*p)) {
		parts = append(parts, id+"="+(*p)[id])
	}
	return strings.Join(parts, ",")
}

// Set implements pflag.Value.
func (p *peersFlag) Set(value string) error {
	set := peersFlag{}
	for part := range strings.SplitSeq(value, ",") {
		id, addr, ok := strings.Cut(part, "=")
		id = strings.TrimSpace(id)
		if !ok {
			return fmt.Errorf("%q is not id=host:port", part)
		}
		if _, twice := set[id]; twice {
			return fmt.Errorf("node %q is listed twice", id)
		}
		set[id] = strings.TrimSpace(addr)
	}
	*p = set
	return nil
}

// Type implements pflag.Value.
func (p *peersFlag) Type() string { return "id=addr,…" }

// The commands do not use cobra's Deprecated field: its notice goes to stdout, where -o json
// promises nothing but JSON.

func (c *cli) addCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "add ID ADDRESS",
		Short:   "Deprecated: check that a node can join",
		Long:    "Checks that the node ID can join at ADDRESS. It changes nothing: a node joins by itself\nwhen it starts.",
		Example: "  raftlease cluster add d 127.0.0.1:7403",
		Hidden:  true,
		Args:    cobra.ExactArgs(2),
		RunE: c.withCluster(func(ctx context.Context, backend *client.Client, args []string) error {
			fmt.Fprintln(c.err, `raftlease: "cluster add" is deprecated: a node joins when it starts, and --cluster determines whether it becomes a voter`)
			if err := backend.AddMember(ctx, args[0], args[1]); err != nil {
				return err
			}
			return c.show(map[string]string{"id": args[0], "address": args[1]}, func(w io.Writer) {
				fmt.Fprintf(w, "Node %s at %s will join the cluster when it starts.\n", text.EscapeLine(args[0]), text.EscapeLine(args[1]))
			})
		}),
	}
}

func (c *cli) promoteCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "promote ID",
		Short:   "Deprecated: check that a member is a voter",
		Long:    "Succeeds if the member ID is a voter. It changes nothing: the leader promotes members\naccording to --cluster.",
		Example: "  raftlease cluster promote d",
		Hidden:  true,
		Args:    cobra.ExactArgs(1),
		RunE: c.withCluster(func(ctx context.Context, backend *client.Client, args []string) error {
			fmt.Fprintln(c.err, `raftlease: "cluster promote" is deprecated: the leader promotes members according to --cluster`)
			if err := backend.Promote(ctx, args[0]); err != nil {
				return err
			}
			return c.show(map[string]string{"id": args[0]}, func(w io.Writer) { fmt.Fprintf(w, "Member %s is a voter.\n", text.EscapeLine(args[0])) })
		}),
	}
}
