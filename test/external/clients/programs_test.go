package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// skipMissing skips the test because the program what is missing. In CI it fails the test, because CI must run every
// test.
func skipMissing(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("CI is set, and this machine has no %s", what)
	}
	t.Skipf("this machine has no %s", what)
}

// requirePython returns the path of a Python interpreter that can import modules. It tries the system's interpreter
// first, because another python3 in PATH may not see the system's packages.
func requirePython(t testing.TB, modules string) string {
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

// supportedPythons lists the oldest and the newest Python that the client supports. .ci/setup installs them.
var supportedPythons = []string{"3.11", "3.15"}

// requirePythonVersion returns the path of an interpreter of that version that has APScheduler.
func requirePythonVersion(t testing.TB, version string) string {
	t.Helper()
	name := "python" + version
	for _, python := range []string{filepath.Join("/opt/raftlease", name, "bin", name), name} {
		if exec.Command(python, "-c", "import apscheduler").Run() == nil {
			return python
		}
	}
	skipMissing(t, name+" with APScheduler; .ci/setup installs it")
	return ""
}

// runConcurrently runs subtests at the same time and waits for them. Unlike with t.Parallel, their number is not limited
// to that of the processors, which suits tests that mostly wait.
func runConcurrently(t *testing.T, tests map[string]func(t *testing.T)) {
	var all sync.WaitGroup
	for name, test := range tests {
		all.Go(func() { t.Run(name, test) })
	}
	all.Wait()
}

func requireNode(t testing.TB) {
	t.Helper()
	node := exec.Command("node", "-e", "process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)").Run()
	npm := exec.Command("npm", "--version").Run()
	if node != nil || npm != nil {
		skipMissing(t, "Node.js 26 or later with npm")
	}
}

// requireProgram returns the path of a program that .ci/setup installs.
func requireProgram(t *testing.T, name string) string {
	t.Helper()
	for _, program := range []string{filepath.Join("/opt/raftlease", name, "bin", name), name} {
		if path, err := exec.LookPath(program); err == nil {
			return path
		}
	}
	skipMissing(t, name+"; .ci/setup installs it")
	return ""
}

// runProgram runs a program in dir, and ends the test if that fails.
func runProgram(t testing.TB, dir string, program ...string) {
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

// prepareNodeProgram builds a copy of the client in checkout, and returns the command that runs file with it. The file
// is placed inside that package, and so imports it.
func prepareNodeProgram(t testing.TB, checkout, file string) []string {
	requireNode(t)
	clone := copyOutsideCheckout(t, filepath.Join(checkout, "clients/typescript"))
	runProgram(t, clone, "npm", "install", "--prefer-offline", "--no-audit")
	runProgram(t, clone, "npm", "run", "build")
	program := filepath.Join(clone, filepath.Base(file))
	if err := os.WriteFile(program, []byte(readFile(t, file)), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"node", program}
}

// preparePythonProgram returns the command that runs file with the client in checkout.
func preparePythonProgram(t testing.TB, checkout, file string) []string {
	return pythonCommand(requirePython(t, "ssl"), checkout, file)
}

func pythonCommand(python, checkout, file string) []string {
	return []string{"env", "PYTHONPATH=" + filepath.Join(checkout, "clients/python"), python, "-B", file}
}

// copyOutsideCheckout returns a copy of dir outside the checkout, without the files that git ignores.
func copyOutsideCheckout(t testing.TB, dir string) string {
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

// wantBuildIgnored checks that git ignores every file that a build has added to clone, which is a copy of dir.
func wantBuildIgnored(t *testing.T, clone, dir string) {
	t.Helper()
	entries, err := os.ReadDir(clone)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		path := dir + "/" + entry.Name()
		if entry.IsDir() {
			path += "/"
		}
		known, _ := exec.Command("git", "ls-files", "--cached", path).Output()
		if len(known) == 0 && exec.Command("git", "check-ignore", "--quiet", path).Run() != nil {
			t.Errorf("the build leaves the untracked file %s", path)
		}
	}
}

// extractRelease returns a copy of the directory dir of a released commit.
func extractRelease(t *testing.T, commit, dir string) string {
	t.Helper()
	to := t.TempDir()
	archive := filepath.Join(to, "release.tar")
	if exec.Command("git", "-C", "../../..", "archive", "-o", archive, commit, dir).Run() != nil {
		skipMissing(t, "git checkout with commit "+commit)
	}
	runProgram(t, to, "tar", "-xf", archive)
	return filepath.Join(to, dir)
}

// documentedPackage returns the path of the package file that the README in dir tells the user to install.
func documentedPackage(t *testing.T, dir, pattern string) string {
	t.Helper()
	file := regexp.MustCompile(pattern).FindString(readFile(t, filepath.Join(dir, "README.md")))
	path := filepath.Join(dir, file)
	if _, err := os.Stat(path); file == "" || err != nil {
		t.Fatalf("the README installs %q, which was not built: %v", file, err)
	}
	return path
}

func readFile(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
