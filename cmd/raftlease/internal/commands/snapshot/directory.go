package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/node/backup"
)

// A directory of backups has one file for each save, and their names sort by time. A store that has lost its data goes on
// being saved, so deleting files by age alone would sooner or later delete the last good backup.
//
// A break is a pair of neighboring files of which the later one does not continue the earlier one (backup.Backup.Continues),
// or of which one cannot be read. A save deletes a file only if all of these hold:
//
//   - The user has passed --keep, and at least that many later backups remain.
//   - The file has exactly a name that the command gives, and an earlier one than the new backup.
//   - There is no break between the file and the new backup, so nothing from before a loss is deleted.
//   - The file is not the first one after a break. That file is the evidence of the loss: once the store has written the
//     same names again, its later backups can seem to continue those from before the loss.
//
// The files are the only state. So a loss is reported once, by the save that creates the break, and its files stay until the
// user deletes them.

// datedName is the layout of the file names, for a time in UTC.
const datedName = "raftlease-2006-01-02-150405.backup"

// saveInDirectory saves a backup under a dated name in dir. If keep is not 0, it then deletes old backups.
func saveInDirectory(ctx context.Context, c *cli.Invocation, dir string, keep int) error {
	dir = strings.TrimSuffix(dir, "/") + "/" // filepath.Join would resolve ".." without regard to links
	name := time.Now().UTC().Format(datedName)
	path := dir + name
	info, err := saveBackup(ctx, c, path)
	if err != nil {
		return err
	}
	if err := checkAndPrune(dir, name, keep, c.Warn); err != nil {
		return cli.LocalError(fmt.Errorf("saved %s, but %w", path, err))
	}
	warnOfEarlyTokens(c, info, time.Now())
	return c.Show(copyView{path, newSnapshotView(info)}, func(w io.Writer) {
		text.WriteRow(w, "file", text.EscapeLine(path))
		writeSummary(w, info)
	})
}

// checkAndPrune returns an error if the new backup, name, shows a loss. Otherwise it deletes old backups, unless keep is 0.
// dir ends with a separator.
func checkAndPrune(dir, name string, keep int, warn func(string)) error {
	earlier, errList := listEarlierBackups(dir, name)
	saved, errRead := readBackupFile(dir + name)
	if err := errors.Join(errList, errRead); err != nil {
		return fmt.Errorf("could not compare it with earlier backups: %w", err)
	}
	if err := checkForLoss(saved, earlier, warn); err != nil || keep == 0 {
		return err
	}
	deletable := selectDeletable(saved, earlier)
	kept := min(keep-1, len(deletable)) // the new backup counts too
	for _, path := range deletable[kept:] {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("could not delete older backups: %w", err)
		}
	}
	return nil
}

// listEarlierBackups returns the paths of the dated files in dir that precede name, the latest first.
func listEarlierBackups(dir, name string) (paths []string, err error) {
	entries, err := os.ReadDir(dir) // sorted by name
	for _, entry := range slices.Backward(entries) {
		if isDatedName(entry.Name()) && entry.Name() < name {
			paths = append(paths, dir+entry.Name())
		}
	}
	return paths, err
}

func isDatedName(name string) bool {
	at, err := time.Parse(datedName, name)
	return err == nil && at.Format(datedName) == name // Parse also accepts a fraction, as in a copy named "…-020000.1.backup"
}

// checkForLoss returns an error unless saved continues the latest of the earlier backups that can be read. Another user may
// have saved the previous file, or a script may have encrypted it in place, and that must not hide a loss.
func checkForLoss(saved backup.Backup, earlier []string, warn func(string)) error {
	for i, path := range earlier {
		old, err := readBackupFile(path)
		switch {
		case err == nil && saved.Continues(old):
			return nil
		case err == nil:
			return fmt.Errorf("this store seems to have lost data of %s, or is another store; "+
				"check the store's data, and restore that file if necessary; --keep never deletes that file or the backups before it", path)
		case i == 0:
			warn(fmt.Sprintf("cannot read %s, so --keep does not delete that file or the backups before it: %v", path, err))
		}
	}
	return nil
}

// selectDeletable returns the earlier backups up to the latest break, without the first file after that break.
func selectDeletable(saved backup.Backup, earlier []string) []string {
	next := saved
	for i, path := range earlier {
		old, err := readBackupFile(path)
		if err != nil || !next.Continues(old) {
			return earlier[:max(i-1, 0)]
		}
		next = old
	}
	return earlier
}
