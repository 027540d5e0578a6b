package access

import (
	"os"
	"path/filepath"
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
