package main

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease"
)

func TestSnapshotSave_Destinations(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t), "RAFTLEASE_OUTPUT": "json"}
	mustAcquire(t, env, "job", "a")
	t.Chdir(t.TempDir())
	must := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	wantBackup := func(t *testing.T, content string) {
		t.Helper()
		if info, err := raftlease.InspectSnapshot(strings.NewReader(content)); err != nil || info.Leases != 1 {
			t.Errorf("the destination has %d leases, %v", info.Leases, err)
		}
	}
	wantBackupIn := func(t *testing.T, path string) {
		t.Helper()
		content, err := os.ReadFile(path)
		must(t, err)
		wantBackup(t, string(content))
	}
	lookup := func(name string) (string, bool) { return env[name], env[name] != "" }

	t.Run("standard output, and back from standard input", func(t *testing.T) {
		backup := runCLI(t, env, "snapshot", "save", "-").want(t, exitOK, `"leases": 1`).out
		wantBackup(t, backup)
		var out strings.Builder
		s := streams{in: strings.NewReader(backup), out: &out, err: &out}
		if code := run(t.Context(), []string{"snapshot", "restore", "-", "--dir", "restored", "--wait", "1h"}, s, lookup); code != exitOK {
			t.Errorf("restore: exit code %d: %s", code, &out)
		}
	})
	t.Run("standard output by its path", func(t *testing.T) {
		out, err := os.Create("redirected")
		must(t, err)
		defer out.Close()
		var summary strings.Builder
		run(t.Context(), []string{"snapshot", "save", fmt.Sprint("/dev/fd/", out.Fd())}, streams{out: out, err: &summary}, lookup)
		wantBackupIn(t, "redirected")
	})
	t.Run("a named pipe", func(t *testing.T) {
		must(t, syscall.Mkfifo("pipe", 0o600))
		read := make(chan []byte, 1)
		go func() {
			content, _ := os.ReadFile("pipe")
			read <- content
		}()
		runCLI(t, env, "snapshot", "save", "pipe").want(t, exitOK)
		if !t.Failed() {
			wantBackup(t, string(<-read))
		}
	})
	t.Run("a symbolic link, before and after its target exists", func(t *testing.T) {
		must(t, os.Mkdir("links", 0o700))
		must(t, os.Symlink("../target", "links/latest"))
		for range 2 {
			runCLI(t, env, "snapshot", "save", "links/latest").want(t, exitOK)
			wantBackupIn(t, "target")
			must(t, os.Truncate("target", 0))
		}
	})
	t.Run("a directory", func(t *testing.T) {
		runCLI(t, env, "snapshot", "save", ".").want(t, exitUsage, "is a directory")
	})
}
