package fence

import (
	"os"
	"path/filepath"
	"testing"
)

// firstReleaseFile is a marks file in the format of the first release, as commit 91b0821 wrote it.
const firstReleaseFile = `{"name":"orders","token":5}
{"name":"name","token":3}
{"name":"orders","token":7}
`

func TestFile_ReadsTheFirstFormat(t *testing.T) {
	path := filepath.Join(t.TempDir(), "marks")
	if err := os.WriteFile(path, []byte(firstReleaseFile+`{"name":"orders","token":9`), 0o600); err != nil { // the last write was cut short
		t.Fatal(err)
	}
	for range 2 { // the first open rewrites the file
		f := openFile(t, path)
		assertRaise(t, f, "orders", 1, 7)
		assertRaise(t, f, "name", 1, 3)
	}
	edited := firstReleaseFile + "\n" + `{"name":"orders","token":9}` // an editor need not end the last line
	assertRaise(t, openFile(t, writeMarks(t, path, edited)), "orders", 1, 9)
	if err := os.WriteFile(path, []byte(firstReleaseFile+"damage\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenFile(path); err == nil {
		t.Error("a damaged line was accepted")
	}
}
