//go:build linux

// Package shareddir tests the recipe in docs/guides/shared-directory.md. In this package, os is a variable that can
// freeze a holder in each system call.
package shareddir

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/jobs"
)

// enter returns this holder's own directory, and removes those of former holders.
func enter(holders string, token uint64) (own string, err error) {
	name := fmt.Sprintf("holder-%020d", token) // the names sort as the tokens do
	own = filepath.Join(holders, name)
	if err := os.MkdirAll(own, 0o777); err != nil {
		return "", err
	}
	entries, err := os.ReadDir(holders)
	if err != nil {
		return "", err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "holder-") || e.Name() == name {
			continue
		}
		other := filepath.Join(holders, e.Name())
		if e.Name() > name {
			return "", fmt.Errorf("%w: found %s", fence.ErrStale, other)
		}
		if err := os.RemoveAll(other); err != nil {
			return "", err
		}
	}
	return own, nil
}

// publish replaces the file at path. If it returns nil, the data survives a power cut.
func publish(own, path string, data []byte) error {
	draft := filepath.Join(own, rand.Text()) // from crypto/rand
	f, err := os.Create(draft)               // fails once a later holder has entered
	if err != nil {
		return err
	}
	defer os.Remove(draft)
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(draft, path); err != nil { // and so does this
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

func registerReport(r *jobs.Runner, shared string, buildReport func(context.Context) ([]byte, error)) {
	r.Cron("orders/report", "30 2 * * *", func(ctx context.Context, run *jobs.Run) error {
		own, err := enter(filepath.Join(shared, "holders/report"), run.Grant.Token)
		if err != nil {
			return err
		}
		data, err := buildReport(ctx) // read only after enter
		if err != nil {
			return err
		}
		return publish(own, filepath.Join(shared, "report.csv"), data)
	}, jobs.Options{Restartable: true})
}

// discard deletes the file at path, unless a later holder has entered.
func discard(own, path string) error {
	return os.Rename(path, filepath.Join(own, "deleted"))
}
