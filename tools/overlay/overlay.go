// Package overlay builds this repository's tests with patches to its own source or to Go's.
// It changes no source file: the go command reads patched copies through its -overlay flag.
package overlay

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Patch replaces Old with New in File. Old must occur exactly once, so that a patch
// fails instead of going stale when the file changes.
type Patch struct{ File, Old, New string }

// Apply returns the changed texts of the files below root, by the names that the
// patches use. Several patches of one file are applied in order.
func Apply(root string, patches []Patch) (map[string]string, error) {
	texts := map[string]string{}
	for _, p := range patches {
		text, ok := texts[p.File]
		if !ok {
			b, err := os.ReadFile(filepath.Join(root, p.File))
			if err != nil {
				return nil, err
			}
			text = string(b)
		}
		if n := strings.Count(text, p.Old); n != 1 {
			return nil, fmt.Errorf("%s has %q %d times, want once: update the patch to match the file", p.File, p.Old, n)
		}
		texts[p.File] = strings.Replace(text, p.Old, p.New, 1)
	}
	return texts, nil
}

// BuildTests builds the tests of pkg with patches to files below root. It writes
// to dir and returns the path of the test binary.
func BuildTests(ctx context.Context, dir, pkg, root string, patches []Patch) (string, error) {
	texts, err := Apply(root, patches)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for file, text := range texts {
		to := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, file)] = to
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlay, b, 0o600); err != nil {
		return "", err
	}
	binary := filepath.Join(dir, "patched.test")
	cmd := exec.CommandContext(ctx, "go", "test", "-trimpath", "-overlay", overlay, "-c", "-o", binary, "./"+pkg)
	cmd.Dir = ".." // the working directory is tools/
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the tests of %s: %w: %s", pkg, err, out)
	}
	return binary, nil
}
