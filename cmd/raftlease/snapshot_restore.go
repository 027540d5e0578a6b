package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/node/backup"
	"github.com/raftlease/raftlease/internal/nodeconfig"
	"github.com/raftlease/raftlease/lease"
)

// defaultQuota is the quota of a node without --max-names and --max-data.
var defaultQuota = raftlease.Quota{Names: 100_000, Data: 16 << 20}

func (c *cli) restoreCommand() *cobra.Command {
	dir, wait, node := "", time.Duration(0), nodeconfig.Node{}
	cmd := &cobra.Command{
		Use:   "restore FILE {--dir DIR | --store STORE} --wait DURATION",
		Short: "Start a new cluster, or fill a SQL table, from a backup",
		Long: `Restores the backup of a cluster or of a SQL table into either kind of store. The new
store has the data in FILE and no leases, and issues larger tokens than the old one. FILE
may be - for standard input.

Holders may still be working under leases of the old store. Set --wait to the longest TTL
in use; a value below the TTL of a known lease is rejected.

With --dir, the command creates the data directory DIR, from which a node starts a new
cluster, and ignores --store. DIR must be missing or empty. First stop all nodes, and move
the files out of their data directories. After the restore, start one node with DIR, and
the others with empty directories. The new cluster grants nothing for --wait after it
starts, and for at least 30 s. If all nodes have been down for long enough,
"raftlease cluster recover DIR" can shorten the wait afterwards. If the nodes set
--max-names or --max-data, pass the same values, so that the data is checked against them.

Without --dir, the command waits for --wait, and then writes all data to the table at
--store in one transaction. It creates a missing table, and refuses one that is in use or
has data. Start the service only after the command has succeeded.`,
		Example: `  raftlease snapshot restore orders.backup --dir /var/lib/orders --wait 1m
  raftlease snapshot restore orders.backup --store postgres://app@db/app --wait 1m`,
		Args: cobra.ExactArgs(1),
		RunE: c.withSignals(func(ctx context.Context, cmd *cobra.Command, args []string) error {
			// An empty --dir, as from an unset shell variable, must not select the table.
			if dir == "" && (c.store == "" || cmd.Flags().Changed("dir")) {
				return usageError{errors.New("--dir is required: pass the data directory to create for the first node of the new cluster, " +
					"or only --store to restore into a SQL table")}
			}
			file, info, err := c.readBackup(args[0])
			if err != nil {
				return err
			}
			if dir == "" {
				return c.restoreTable(ctx, file, info, wait)
			}
			if err := c.checkQuota(info, node.Config.Quota); err != nil {
				return err
			}
			if _, err := raftlease.RestoreSnapshot(dir, bytes.NewReader(file), wait); err != nil {
				return offlineError(err)
			}
			return c.showNewCluster(info, dir)
		}),
	}
	cmd.Flags().StringVar(&dir, "dir", "", "data directory to create; must be missing or empty")
	addWaitFlag(cmd.Flags(), &wait)
	addSettingFlags(cmd.Flags(), slices.DeleteFunc(node.Settings(), func(s nodeconfig.Setting) bool {
		return s.Name != "max-names" && s.Name != "max-data"
	}))
	return cmd
}

// readBackup reads and verifies the backup at path.
func (c *cli) readBackup(path string) (file []byte, info raftlease.SnapshotInfo, err error) {
	f, err := c.openBackup(path)
	if err != nil {
		return nil, info, err
	}
	defer f.Close()
	var read bytes.Buffer
	info, err = raftlease.InspectSnapshot(io.TeeReader(f, &read))
	if err != nil {
		return nil, info, localError{fmt.Errorf("file %s: %w", path, err)}
	}
	return read.Bytes(), info, nil
}

// checkQuota reports data that exceeds the quota of the new cluster. For the backup of a table, which has no quota,
// that is an error. For the backup of a cluster it is a warning, because its nodes probably have a larger quota already.
func (c *cli) checkQuota(info raftlease.SnapshotInfo, quota raftlease.Quota) error {
	const want = "more than the %d %s of the backup; raise it here and on every node (Config.Quota.%s)"
	var f lease.Faults
	if limit := cmp.Or(quota.Names, defaultQuota.Names); info.WithData > limit {
		f.Add("max-names", limit, fmt.Sprintf(want, info.WithData, "names", "Names"))
	}
	if limit := cmp.Or(quota.Data, defaultQuota.Data); info.Data > limit {
		f.Add("max-data", limit, fmt.Sprintf(want, info.Data, "bytes", "Data"))
	}
	err := f.Err()
	if err == nil || backup.IsTable(info.Cluster) {
		return err
	}
	fmt.Fprintln(c.err, "raftlease: warning:", err)
	return nil
}
