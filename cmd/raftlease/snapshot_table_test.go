package main

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/node/backup"
	"github.com/raftlease/raftlease/test/loopback"
)

// putAndRelease stores data under a name, and returns the token that wrote it.
func putAndRelease(t *testing.T, env map[string]string, name, data string) (token string) {
	t.Helper()
	token = mustAcquire(t, env, name, "x")
	runCLI(t, env, "put", name, "--owner", "x", "--token", token, "--data", data).want(t, exitOK)
	runCLI(t, env, "release", name, "--owner", "x", "--token", token).want(t, exitOK)
	return token
}

// writeBackup writes b to a new file, and returns its path.
func writeBackup(t *testing.T, b backup.Backup) string {
	t.Helper()
	var file bytes.Buffer
	path := filepath.Join(t.TempDir(), "file")
	if err := b.Write(&file); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// The data moves from a cluster to a table, to another table, and to a data directory.
func TestSnapshot_BetweenStores(t *testing.T) {
	t.Chdir(t.TempDir())
	cluster := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	first, second := map[string]string{"RAFTLEASE_STORE": "sqlite:first.db"}, map[string]string{"RAFTLEASE_STORE": "sqlite:second.db"}
	putAndRelease(t, cluster, "job", "row 7")
	runCLI(t, cluster, "snapshot", "save", "cluster.backup").want(t, exitOK)

	runCLI(t, first, "snapshot", "save", "table.backup").want(t, exitUnavailable, "table is missing")
	runCLI(t, first, "snapshot", "restore", "cluster.backup").want(t, exitUsage, "--wait is required")
	runCLI(t, first, "snapshot", "restore", "cluster.backup", "--wait", "1ms").want(t, exitOK)
	runCLI(t, first, "snapshot", "restore", "cluster.backup", "--wait", "1h").want(t, exitFailed, "already has data")
	if r := runCLI(t, first, "snapshot", "save", "table.backup").want(t, exitOK); !strings.Contains(r.out, "from sqlite table raftlease") {
		t.Errorf("the summary does not name the table:\n%s", r.out)
	}
	runCLI(t, cluster, "snapshot", "restore", "table.backup", "--store", "sqlite:second.db", "--wait", "1ms").want(t, exitOK)
	if r := runCLI(t, second, "get", "job").want(t, exitOK); !strings.Contains(r.out, "row 7") {
		t.Errorf("get: %s", r.out)
	}

	mustAcquire(t, second, "held", "x")
	runCLI(t, second, "snapshot", "save", "table.backup").want(t, exitOK)
	runCLI(t, nil, "snapshot", "restore", "table.backup", "--store", "sqlite:third.db", "--wait", "1m").want(t, exitUsage, "--wait is 1m", "longest known is 1h")
	runCLI(t, nil, "snapshot", "restore", "table.backup", "--dir", "dir", "--wait", "1m").want(t, exitUsage, "longest known is 1h")
	runCLI(t, nil, "snapshot", "restore", "table.backup", "--dir", "dir", "--wait", "1h").want(t, exitOK)
	if info, err := raftlease.InspectDirectory("dir"); err != nil || info.WithData != 1 || info.Leases != 0 {
		t.Errorf("the directory has %+v, error %v; want one name with data", info, err)
	}
}

// With --dir, even an empty one, a restore never touches the table that the environment names.
func TestSnapshot_DirIgnoresTheStore(t *testing.T) {
	file := writeBackup(t, backup.FromTable("a table", time.Now(), 1, nil))
	t.Chdir(t.TempDir())
	env := map[string]string{"RAFTLEASE_STORE": "sqlite:leases.db"}
	runCLI(t, env, "snapshot", "restore", file, "--dir", "", "--wait", "1ms").want(t, exitUsage, "--dir is required")
	runCLI(t, env, "snapshot", "restore", file, "--dir", "dir", "--wait", "1ms").want(t, exitOK)
	if files, err := filepath.Glob("*"); err != nil || len(files) != 1 || files[0] != "dir" {
		t.Errorf("created %v, error %v; want only the directory", files, err)
	}
}

// G2: a table refuses a store whose tokens its clock has not reached.
func TestSnapshot_RefusesFallingTokens(t *testing.T) {
	file := writeBackup(t, backup.FromTable("a table", time.Now(), 1<<52, nil))
	store := "sqlite:" + filepath.Join(t.TempDir(), "leases.db")
	runCLI(t, nil, "snapshot", "restore", file, "--store", store, "--wait", "1h").want(t, exitFailed, "tokens would fall", "4503599627370496", "clock")
}

// The operator learns from a trial backup that a table would refuse the tokens, while the service is still up.
func TestSnapshot_SaveWarnsOfTokensAheadOfTheClock(t *testing.T) {
	t.Chdir(t.TempDir())
	for lead, wantWarning := range map[time.Duration]bool{-time.Hour: false, 0: false, time.Hour: true} {
		addr := loopback.Addr(t)
		node, err := raftlease.Open(raftlease.Config{
			Dir: t.TempDir(), Listen: addr, Cluster: raftlease.Alone(), Logger: slog.New(slog.DiscardHandler),
			FirstToken: uint64(time.Now().Add(lead).UnixMicro()),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		env := map[string]string{"RAFTLEASE_ADDR": addr}
		mustAcquire(t, env, "job", "x")
		r := runCLI(t, env, "snapshot", "save", "backup", "-o", "json").want(t, exitOK)
		r.parseJSON(t)
		if strings.Contains(r.err, "ahead of this machine's clock") != wantWarning {
			t.Errorf("tokens %v ahead: stderr %q", lead, r.err)
		}
	}
}

func TestSnapshot_ReportsDataBeyondTheQuota(t *testing.T) {
	var records []state.Lease
	for i := range 3 {
		records = append(records, state.Lease{Name: fmt.Sprint(i), Data: []byte("0123456789"), DataToken: 1})
	}
	b := backup.FromTable("a table", time.Now(), 2, records)
	file, dir := writeBackup(t, b), filepath.Join(t.TempDir(), "dir")
	small := map[string]string{"RAFTLEASE_MAX_NAMES": "2", "RAFTLEASE_MAX_DATA": "29"}
	runCLI(t, small, "snapshot", "restore", file, "--dir", dir, "--wait", "1m").want(t, exitUsage, "RAFTLEASE_MAX_NAMES is 2", "3 names", "30 bytes")
	if _, err := os.Stat(dir); err == nil {
		t.Error("the directory was created")
	}
	runCLI(t, small, "snapshot", "restore", file, "--dir", dir, "--wait", "1m", "--max-names", "4", "--max-data", "1KiB").want(t, exitOK)
	b.Clusters = []string{"0123456789abcdef"}
	runCLI(t, small, "snapshot", "restore", writeBackup(t, b), "--dir", t.TempDir(), "--wait", "1m").want(t, exitOK, "warning", "max-data")

	limits := runCLI(t, nil, "cluster", "status", "-o", "json", "--limits", "--addr", openSingleNode(t)).want(t, exitOK).out
	for _, limit := range []int{defaultQuota.Names, defaultQuota.Data} {
		if !strings.Contains(limits, fmt.Sprint(`"most": `, limit)) {
			t.Errorf("no default limit of a node is %d:\n%s", limit, limits)
		}
	}
}

// A backup that was damaged on its way, as by a transfer in text mode, is rejected before the database is opened.
func TestSnapshot_RejectsADamagedFile(t *testing.T) {
	file := writeBackup(t, backup.FromTable("a table", time.Now(), 2, []state.Lease{{Name: "job", Data: []byte("one\ntwo"), DataToken: 1}}))
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	database := filepath.Join(t.TempDir(), "leases.db")
	for name, content := range map[string]string{
		"empty":           "",
		"truncated":       string(whole[:len(whole)-1]),
		"CRLF":            strings.ReplaceAll(string(whole), "\n", "\r\n"),
		"byte order mark": "\ufeff" + string(whole),
		"final newline":   string(whole) + "\n",
		"as UTF-8":        strings.ToValidUTF8(string(whole), "\ufffd"),
		"edited":          strings.Replace(string(whole), "one", "ONE", 1),
	} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		runCLI(t, nil, "snapshot", "restore", file, "--store", "sqlite:"+database, "--wait", "1ms").want(t, exitFailed, "file "+file)
		if _, err := os.Stat(database); err == nil {
			t.Fatalf("%s: the database was created", name)
		}
	}
}
