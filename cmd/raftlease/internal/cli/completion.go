package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/lease"
)

// CompletionTimeout is how long a shell completion may wait for the store. Tests raise it.
var CompletionTimeout = time.Second

// registerCompletions lets a shell complete the names of leases, owners and members, and the values of flags.
func (c *Invocation) registerCompletions(root *cobra.Command) {
	names := c.completeFromStore(func(ctx context.Context, backend Store, _ []string, prefix string) (all []string) {
		for _, r := range c.listOrNone(ctx, backend, prefix) {
			all = append(all, r.Name)
		}
		return all
	})
	waiters := func(ctx context.Context, backend Store, args []string, _ string) (all []string) {
		if cluster, ok := backend.(*client.Client); ok && len(args) > 0 {
			waiting, _ := cluster.Waiters(ctx, args[0]) // an error means no completions
			for _, w := range waiting {
				all = append(all, w.Owner)
			}
		}
		return all
	}
	owners := func(ctx context.Context, backend Store, args []string, prefix string) (all []string) {
		if len(args) > 0 {
			if r, err := backend.Get(ctx, args[0]); err == nil && r.Held() {
				all = append(all, r.Owner)
			}
		}
		return append(all, waiters(ctx, backend, args, prefix)...)
	}
	shardedJobs := func(ctx context.Context, backend Store, _ []string, prefix string) (all []string) {
		for _, r := range c.listOrNone(ctx, backend, prefix) {
			job, ok := leasename.ParseShard(r.Name)
			if !ok { // the shards of lease.Spread can have any names
				job, _, ok = strings.Cut(r.Name, leasename.Shard("", ""))
			}
			if ok {
				all = append(all, job)
			}
		}
		return slices.Compact(all)
	}
	byFlag := map[string]cobra.CompletionFunc{"owner": c.completeFromStore(owners), "to": c.completeFromStore(waiters), "shards": c.completeFromStore(shardedJobs)}
	members := c.completeFromStore(func(ctx context.Context, backend Store, _ []string, _ string) (all []string) {
		if cluster, ok := backend.(*client.Client); ok {
			if s, err := cluster.Status(ctx, ""); err == nil {
				for _, m := range s.Members {
					all = append(all, m.ID)
				}
			}
		}
		return all
	})
	fixed := map[string]string{"output": "table json", "log-level": "trace debug info warn error"}
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		switch _, arg, _ := strings.Cut(cmd.Use, " "); {
		case cmd.ValidArgsFunction != nil: // see CompleteFirstArg
		case strings.HasPrefix(arg, "NAME"), strings.HasPrefix(arg, "[NAME]"), strings.HasPrefix(arg, "[PREFIX]"):
			cmd.ValidArgsFunction = firstArgOnly(names)
		case strings.HasPrefix(arg, "ID"), strings.HasPrefix(arg, "[ID]"):
			cmd.ValidArgsFunction = firstArgOnly(members)
		}
		for _, flags := range []*pflag.FlagSet{cmd.LocalNonPersistentFlags(), cmd.PersistentFlags()} {
			flags.VisitAll(func(f *pflag.Flag) {
				if complete := byFlag[f.Name]; complete != nil {
					// Fails only if the flag already has a completion.
					_ = cmd.RegisterFlagCompletionFunc(f.Name, complete)
				} else if values := strings.Fields(fixed[f.Name]); len(values) > 0 {
					CompleteFlag(cmd, f.Name, values)
				}
			})
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(root)
}

// CompleteFlag lets a shell complete the named flag of cmd with one of values.
func CompleteFlag(cmd *cobra.Command, name string, values []string) {
	// Fails only if the flag already has a completion.
	_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}

// CompleteFirstArg lets a shell complete the first argument of cmd with the candidates that f finds in the store. Without
// it, the usage line decides: NAME and PREFIX complete to leases, and ID to members.
func (c *Invocation) CompleteFirstArg(cmd *cobra.Command, f func(ctx context.Context, backend Store, args []string, prefix string) []string) {
	cmd.ValidArgsFunction = firstArgOnly(c.completeFromStore(f))
}

// listOrNone returns the leases with the given prefix, or none if the store fails.
func (c *Invocation) listOrNone(ctx context.Context, backend Store, prefix string) []lease.Record {
	all, err := backend.List(ctx, prefix)
	if err != nil {
		return nil
	}
	return all
}

// completeFromStore returns a completion function that opens the store and gets the candidates from f.
func (c *Invocation) completeFromStore(f func(ctx context.Context, backend Store, args []string, prefix string) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if c.applyEnvironment(cmd) != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		backend, err := c.OpenStore()
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		defer backend.Close()
		ctx, cancel := context.WithTimeout(context.Background(), CompletionTimeout)
		defer cancel()
		return f(ctx, backend, args, prefix), cobra.ShellCompDirectiveNoFileComp
	}
}

// firstArgOnly restricts a completion function to the first argument.
func firstArgOnly(f cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveDefault
		}
		return f(cmd, args, prefix)
	}
}
