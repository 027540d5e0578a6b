package demo

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"modernc.org/sqlite"
)

// backupSuffix turns the path of a data directory or of the database into the path of its backup.
const backupSuffix = ".backup"

func (d *director) nodeDir(id string) string { return filepath.Join(d.dir, id) }

func (d *director) databaseFile() string { return filepath.Join(d.dir, "leases.db") }

func openDatabase(file string) (*sql.DB, error) {
	return sql.Open("sqlite", "file:"+file+"?_pragma=busy_timeout(5000)&_pragma=journal_mode(wal)")
}

// backUpStores makes the backups that runDataLoss restores. It copies both followers, because that scenario needs a
// node whose worker does not hold the lease then.
func (d *director) backUpStores(ctx context.Context) error {
	if err := d.waitUntil(ctx, "a worker holds the SQL lease", func() bool { return len(d.sqlGroup.ledger.tenures) > 0 }); err != nil {
		return err
	}
	if err := backUpDatabase(ctx, d.databaseFile()); err != nil {
		return fmt.Errorf("back up the SQL database: %w", err)
	}
	leader, _ := d.agreedLeader()
	for _, id := range nodeIDs {
		if id == leader {
			continue
		}
		if err := d.backUpNode(id); err != nil {
			return fmt.Errorf("back up node %s: %w", id, err)
		}
		d.backedUpNodes = append(d.backedUpNodes, id)
	}
	return nil
}

// backUpNode copies a node's data directory. It freezes the node meanwhile, so the copy is like a snapshot of its disk.
func (d *director) backUpNode(id string) error {
	node, dir := d.clusterGroup.members[id].cmd.Process, d.nodeDir(id)
	if err := freeze(node); err != nil {
		return err
	}
	err := os.CopyFS(dir+backupSuffix, os.DirFS(dir))
	return errors.Join(err, resume(node))
}

// restoreDirectory replaces the data directory of a stopped node with its backup.
func restoreDirectory(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return os.Rename(dir+backupSuffix, dir)
}

func backUpDatabase(ctx context.Context, file string) error {
	db, err := openDatabase(file)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.ExecContext(ctx, "VACUUM INTO ?", file+backupSuffix)
	return err
}

// restoreDatabase overwrites the database with its backup, as the command .restore of SQLite's shell does. The workers
// stay connected.
func restoreDatabase(ctx context.Context, file string) error {
	db, err := openDatabase(file)
	if err != nil {
		return err
	}
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	type restorer interface {
		NewRestore(source string) (*sqlite.Backup, error)
	}
	return conn.Raw(func(driverConn any) error {
		restore, err := driverConn.(restorer).NewRestore(file + backupSuffix)
		if err != nil {
			return err
		}
		_, err = restore.Step(-1) // all pages
		return errors.Join(err, restore.Finish())
	})
}
