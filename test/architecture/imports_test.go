package architecture

import (
	"io/fs"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// supportedSystems lists the supported operating systems. No other build tag adds imports.
var supportedSystems = []string{"linux", "darwin", "windows"}

func TestImports_FollowTheRules(t *testing.T) {
	invalidateCacheOnChange(t, "../..")
	for _, goos := range supportedSystems {
		t.Run(goos, func(t *testing.T) {
			t.Parallel()
			g, err := Load("../..", goos)
			if err != nil {
				t.Fatal(err)
			}
			if len(g[module+"/lease"]) == 0 || g["fmt"] == nil {
				t.Fatalf("the graph of %d packages has no package lease or no standard library", len(g))
			}
			if g[commandGroups+"/run"] == nil || g[commandHarness] == nil {
				t.Fatal("the packages that CheckCommand looks for have moved")
			}
			for _, rule := range slices.Concat(Check(g, ImportRules), CheckCommand(g)) {
				t.Error(rule)
			}
		})
	}
}

// Only what users import is a public package of the library. A suite has nothing but test files, and a helper is internal.
func TestPackages_ScaffoldingIsNotPublic(t *testing.T) {
	invalidateCacheOnChange(t, repoRoot)
	out, err := exec.Command("go", "-C", repoRoot, "list", "-f", "{{if .GoFiles}}{{.ImportPath}}{{end}}", "./...").Output()
	packages := strings.Fields(string(out))
	if err != nil || !slices.Contains(packages, module) {
		t.Fatalf("list the packages: %q, %v", packages, err)
	}
	for _, pkg := range packages {
		path := relativePath(pkg)
		top, _, _ := strings.Cut(path, "/")
		if slices.Contains(unpublishedDirs, top) && !strings.Contains(path, "/internal/") {
			t.Errorf("%s is public: end the names of its files in _test.go, or move it to internal/testkit", path)
		}
	}
}

// The rules describe layers only if they have no cycle.
func TestImportRules_HaveNoCycle(t *testing.T) {
	may, paths := Graph{}, map[string]bool{}
	for _, r := range ImportRules {
		if paths[r.Path] {
			t.Errorf("%s has two rules", r.Path)
		}
		paths[r.Path] = true
		may[r.Path] = r.Allowed
	}
	for _, r := range ImportRules {
		for _, m := range r.Allowed {
			if !paths[m] && m != anyPackage && m != anyModule && !strings.Contains(strings.Split(m, "/")[0], ".") {
				t.Errorf("%s may import %s, which has no rule and is not in another module", r.Path, m)
			}
			if cycle := may.importChain(m, func(p string) bool { return p == r.Path }); cycle != nil {
				t.Errorf("the rules have a cycle: %s", formatChain(slices.Insert(cycle, 0, r.Path)...))
			}
		}
	}
}

// invalidateCacheOnChange reads every directory below dir, which makes them inputs of the cached test
// result. go test does not track the files that a child process such as go list reads.
func invalidateCacheOnChange(t testing.TB, dir string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == ".git" {
			return filepath.SkipDir
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
