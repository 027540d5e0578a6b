package access

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

func TestFile_DeletingTheLastRuleRevokesIt(t *testing.T) {
	for _, rest := range []string{"", "\n", "# client may leases\n", "\ufeff#billing hold billing\r\n"} {
		path := filepath.Join(t.TempDir(), "rules")
		writeRules(t, path, "billing hold billing\n")
		running, err := Open(path)
		if err != nil {
			t.Fatal(err)
		}
		writeRules(t, path, rest)
		running.Reload()
		running.Reload()
		restarted, _ := Open(path)
		for _, f := range []*File{running, restarted} {
			if f.Err() != nil || f.Rules().Allow("billing", Read, "billing") {
				t.Errorf("%q did not revoke the rule: %v", rest, f.Err())
			}
		}
	}
}

// An editor or a shell empties a file before it writes the new content.
func TestFile_RewritingRevokesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rules")
	writeRules(t, path, "billing hold billing\n")
	f, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", "billing hold billing invoices\n", ""} {
		writeRules(t, path, text)
		f.Reload()
		if !f.Rules().Allow("billing", Hold, "billing") {
			t.Errorf("one read of %q revoked the rule", text)
		}
	}
}

func writeRules(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestFile_Reload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rules")
	write := func(text string, mode os.FileMode) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Open(path); err == nil {
		t.Error("Open accepted a missing file")
	}
	write("a hold x", 0o644)
	f, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	checkReload := func(what string, wantChanged bool, name string, wantErr string) {
		t.Helper()
		if f.Reload() { // a file that was just written may be incomplete
			t.Errorf("%s: loaded after a single read", what)
		}
		if got := f.Reload(); got != wantChanged {
			t.Errorf("%s: Reload returned %v", what, got)
		}
		if !f.Rules().Allow("a", Hold, name) {
			t.Errorf("%s: %q is denied", what, name)
		}
		if err := f.Err(); (err == nil) != (wantErr == "") || (err != nil && !strings.Contains(err.Error(), wantErr)) {
			t.Errorf("%s: error %v, want %q", what, err, wantErr)
		}
	}
	checkReload("nothing", false, "x", "")
	write("a hold y", 0o644)
	checkReload("another rule", true, "y", "")
	write("a holds z", 0o644)
	checkReload("an invalid rule", true, "y", "line 1")
	checkReload("the same invalid rule", false, "y", "line 1")
	if runtime.GOOS != "windows" { // which has no permission bits
		write("a hold z", 0o666)
		checkReload("a world-writable file", true, "y", "chmod o-w")
	}
	write("a hold y", 0o644)
	checkReload("the previous rules", true, "y", "")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	checkReload("a deleted file", true, "y", syscall.ENOENT.Error())
	if err := os.Mkdir(path, 0o755); err != nil {
		t.Fatal(err)
	}
	checkReload("a directory", true, "y", "not a regular file")
}
