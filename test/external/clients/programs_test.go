package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// skipMissing skips the test because the program what is missing. In CI it fails the test, because CI must run every
// test.
func skipMissing(t *testing.T, what string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("CI is set, and this machine has no %s", what)
	}
	t.Skipf("this machine has no %s", what)
}

// requirePython returns the path of a Python interpreter that can import modules. It tries the system's interpreter
// first, because another python3 in PATH may not see the system's packages.
func requirePython(t *testing.T, modules string) string {
	t.Helper()
	for _, python := range []string{"/usr/bin/python3", "python3"} {
		err := exec.Command(python, "-c", "import sys, "+modules+"; sys.exit(sys.version_info < (3, 11))").Run()
		if err == nil {
			return python
		}
	}
	skipMissing(t, "Python 3.11 or later with the modules "+modules)
	return ""
}

func requireNode(t *testing.T) {
	t.Helper()
	node := exec.Command("node", "-e", "process.exit(parseInt(process.versions.node) < 20 ? 1 : 0)").Run()
	npm := exec.Command("npm", "--version").Run()
	if node != nil || npm != nil {
		skipMissing(t, "Node.js 20 or later with npm")
	}
}

// runProgram runs a program in dir, and ends the test if that fails.
func runProgram(t *testing.T, dir string, program ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program[0], program[1:]...)
	cmd.Dir = dir
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", program, err, out)
	}
}

// copyOutsideCheckout returns a copy of dir outside the checkout, without the files that git ignores.
func copyOutsideCheckout(t *testing.T, dir string) string {
	t.Helper()
	files, err := exec.Command("git", "-C", dir, "ls-files", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		t.Fatalf("list the files of %s: %v", dir, err)
	}
	clone := t.TempDir()
	for _, file := range strings.Fields(string(files)) {
		data, err := os.ReadFile(filepath.Join(dir, file))
		if err == nil {
			err = os.MkdirAll(filepath.Dir(filepath.Join(clone, file)), 0o755)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(clone, file), data, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return clone
}

// onlyMatch returns the one file that matches pattern in dir.
func onlyMatch(t *testing.T, dir, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if len(files) != 1 {
		t.Fatalf("%s matches %q (%v), want one file", pattern, files, err)
	}
	return files[0]
}
