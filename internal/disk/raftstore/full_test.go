package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestWithKeptFiles(t *testing.T) {
	d := Directory(t.TempDir())
	if err := withKeptFiles(d, syscall.ENOSPC); err != syscall.ENOSPC {
		t.Errorf("without kept files: got %v, want the error unchanged", err)
	}
	backup, damaged := filepath.Join(string(d), "discarded-1-a-3.backup"), filepath.Join(string(d), damagedDir)
	must(t, os.WriteFile(backup, nil, 0o600), os.Mkdir(damaged, 0o700))
	for _, disk := range []Disk{d, LogStore{}.In(d)} {
		for _, full := range []error{syscall.ENOSPC, syscall.EDQUOT} {
			err := withKeptFiles(disk, withKeptFiles(disk, full))
			if !errors.Is(err, full) || strings.Count(err.Error(), backup) != 1 || !strings.Contains(err.Error(), damaged) {
				t.Errorf("got %v, want %v with each kept file once", err, full)
			}
		}
		if err := withKeptFiles(disk, errIO); err != errIO {
			t.Errorf("got %v, want %v unchanged", err, errIO)
		}
	}
}
