package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// shownData is the most of a value that a table shows.
const shownData = 200

func (c *cli) getCommand() *cobra.Command {
	var stale, raw bool
	cmd := &cobra.Command{
		Use:   "get NAME",
		Short: "Show a lease's holder and data",
		Long: `Shows the lease NAME. The read is linearizable. With --stale, the member responds from
its own state. That works without a majority, but may be out of date and omits the
remaining time.

A lease that is free and has no data is not found (exit code 1).`,
		Example: `  raftlease get nightly-report
  raftlease get nightly-report --raw > checkpoint.json
  raftlease get nightly-report -o json | jq .token`,
		Args: cobra.ExactArgs(1),
		RunE: c.asks(func(ctx context.Context, to store, args []string) error {
			var r lease.Record
			var index uint64
			var err error
			if stale {
				var at *client.Client
				if at, err = member(to); err == nil {
					r, index, err = at.GetStale(ctx, args[0])
				}
			} else {
				r, err = to.Get(ctx, args[0])
			}
			if err != nil {
				return err
			}
			if raw {
				_, err := c.out.Write(r.Data)
				return err
			}
			return c.show(&pb.GetResponse{Lease: wire.Lease(r), AppliedIndex: index}, func(w io.Writer) {
				tableOfRecord(w, r)
				if stale {
					row(w, "as of index", index)
				}
			})
		}),
	}
	staleFlag(cmd, &stale)
	cmd.Flags().BoolVar(&raw, "raw", false, "print only the lease's data")
	return cmd
}

func staleFlag(cmd *cobra.Command, stale *bool) {
	cmd.Flags().BoolVar(stale, "stale", false, "read from the member's own state, which may be out of date")
}

// member returns the client of a cluster, whose members answer with their own state
// (--stale).
func member(to store) (*client.Client, error) {
	at, ok := to.(*client.Client)
	if !ok {
		return nil, usageError{errors.New("--stale requires a cluster (--addr) and is not supported by a SQL store (--store)")}
	}
	return at, nil
}

func tableOfRecord(w io.Writer, r lease.Record) {
	row(w, "name", r.Name)
	if r.Held() {
		row(w, "owner", r.Owner)
		row(w, "token", r.Token)
		row(w, "ttl", r.TTL)
		if r.Remaining > 0 {
			row(w, "remaining", short(r.Remaining))
		}
	} else {
		row(w, "owner", "nobody")
	}
	if len(r.Data) > 0 {
		row(w, "data", dataAsText(r.Data))
		row(w, "data token", r.DataToken)
	}
	if r.Index > 0 {
		row(w, "index", r.Index)
	}
}

// dataAsText shows short text, and the size of everything else.
func dataAsText(data []byte) string {
	text := string(data)
	if len(text) > shownData || !utf8.ValidString(text) {
		return size(len(data))
	}
	for _, r := range text {
		if !unicode.IsPrint(r) {
			return fmt.Sprintf("%q", text)
		}
	}
	return text
}
