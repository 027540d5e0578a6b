package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/internal/node/backup"
)

// saveToStdout writes a backup to standard output, and keeps the command's later output away from it.
func saveToStdout(ctx context.Context, c *cli.Invocation, download func(io.Writer) error) (info raftlease.SnapshotInfo, err error) {
	out, messages := c.Out, c.Err
	file, isFile := out.(*os.File)
	if isFile && term.IsTerminal(int(file.Fd())) {
		return info, cli.UsageError(errors.New("cannot write a backup to a terminal: redirect standard output, or pass a file name"))
	}
	c.MakeOutputPrivate(backup.MaxPreamble)
	if isFile && sharesFile(file, c.RawErr) { // as after 2>&1, or under nohup
		c.Err = io.Discard
	}
	if isFile {
		err = checkUnused(file)
	}
	if err != nil { // the file may hold an earlier backup, which even this error would corrupt
		c.Out = c.Err
		return info, err
	}
	info, err = saveStream(ctx, download, func(data []byte) error {
		_, err := out.Write(data)
		return err
	})
	if err != nil { // there is no backup to corrupt
		c.Err = messages
	}
	c.Out = c.Err // for the summary, or an error in JSON
	return info, err
}

func sharesFile(file *os.File, w io.Writer) bool {
	stat, err := file.Stat()
	return err == nil && isSameFile(w, stat)
}

// checkUnused returns an error if file has content after which a restore would not find a backup.
func checkUnused(file *os.File) error {
	if stat, err := file.Stat(); err == nil && stat.Mode().IsRegular() && stat.Size() > backup.MaxPreamble {
		return fmt.Errorf("standard output already has %d bytes, after which a backup cannot be restored; redirect it with > and not with >>", stat.Size())
	}
	return nil
}
