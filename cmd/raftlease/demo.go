package main

import (
	"context"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/cmd/raftlease/demo"
	"github.com/raftlease/raftlease/cmd/raftlease/supervise"
)

func (c *cli) demoCommand() *cobra.Command {
	var once, lines bool
	page := "127.0.0.1:0"
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch three nodes pass a job on through a crash, a freeze and a cut",
		Long: `Starts three nodes on loopback, each a process of its own with real data and a
worker beside it, and one job that ticks while its lease is held. Then the leader,
which holds the lease, is killed; the next holder is frozen for longer than its
lease; and the one after that is cut off the network. Two more workers share a lease
on a SQL table: its holder is frozen at the same time, for comparison. What happens
is told with times and tokens, and every promise is checked. A status page shows the
same live: open the address that is printed first.

With --once it ends by itself, after about half a minute, with exit code 0 only if
every promise held. Otherwise it goes on ticking until Ctrl-C. Nothing is left
behind.`,
		Example: `  raftlease demo
  raftlease demo --once --json | jq -r 'select(.event == "verdict").text'`,
		Args: cobra.NoArgs,
		RunE: c.does(func(ctx context.Context, _ *cobra.Command, _ []string) error {
			ln, err := listenHTTP(page)
			if err != nil {
				return err
			}
			defer ln.Close()
			err = demo.Run(ctx, demo.Config{
				Page: ln, Once: once, JSON: lines || c.output == "json", Color: c.colored(), Out: c.out, Attributes: supervise.Attributes(),
			})
			if err != nil {
				return plainError{err}
			}
			return nil
		}),
	}
	cmd.Flags().BoolVar(&once, "once", false, "end after the verdict")
	cmd.Flags().StringVar(&page, "http", page, "host:port of the status page; port 0 takes a free one")
	cmd.Flags().BoolVar(&lines, "json", false, "JSON lines, as with -o json")
	return cmd
}

// demoNodeCommand is the command of the demo's own processes.
func (c *cli) demoNodeCommand() *cobra.Command {
	return &cobra.Command{
		Use:    demo.Command,
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: c.does(func(ctx context.Context, _ *cobra.Command, _ []string) error {
			if err := demo.Child(ctx, c.in, c.out, c.err); err != nil {
				return plainError{err}
			}
			return nil
		}),
	}
}

// colored reports whether stdout is a terminal whose user wants colours.
func (c *cli) colored() bool {
	if none, ok := c.env("NO_COLOR"); ok && none != "" {
		return false
	}
	if term, _ := c.env("TERM"); term == "" || term == "dumb" {
		return false
	}
	return isTerminal(c.out)
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
