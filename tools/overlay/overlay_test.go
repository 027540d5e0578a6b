package overlay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestApply(t *testing.T) {
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "a.go"), []byte("one two two"), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := Apply(root, []Patch{{"a.go", "one", "two"}, {"a.go", "two two two", "three"}})
	if err != nil || got["a.go"] != "three" {
		t.Errorf("two patches of one file: %q, %v", got, err)
	}
	for _, old := range []string{"two", "four"} {
		_, err := Apply(root, []Patch{{"a.go", old, ""}})
		if err == nil || !strings.Contains(err.Error(), "a.go") || !strings.Contains(err.Error(), old) {
			t.Errorf("patch of %q: %v, want an error that names file and text", old, err)
		}
	}
	if _, err := Apply(root, []Patch{{"b.go", "one", ""}}); err == nil {
		t.Error("a patch of a missing file was accepted")
	}
}
