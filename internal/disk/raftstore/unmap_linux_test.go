package raftstore

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// Deleting entries reads all their pages through bbolt's mapping.
func TestTable_KeepsNoPagesResident(t *testing.T) {
	path := filepath.Join(t.TempDir(), dbFile)
	table, _, err := openTable(path, Records{})
	must(t, err)
	defer mustClose(t, table)
	written, deleted := Records{}, Records{}
	for i := range uint64(1000) {
		written[entryKey(i)], deleted[entryKey(i)] = make([]byte, 2000), nil
	}
	must(t, table.commit(written), table.commit(deleted))

	mappings, err := os.ReadFile("/proc/self/smaps")
	must(t, err)
	resident := regexp.MustCompile(regexp.QuoteMeta(path) + `\n(?s:.*?)Rss: +(\d+) kB`).FindSubmatch(mappings)
	if resident == nil {
		t.Fatalf("%s is not mapped", path)
	}
	if kiB := string(resident[1]); kiB != "0" {
		t.Errorf("%s KiB of the file are resident, want 0", kiB)
	}
}
