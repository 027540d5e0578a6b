package architecture

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	citedTest       = regexp.MustCompile(`\b(?:Test|Fuzz|Example|Benchmark)[A-Z]\w*_?\w*\b`)
	testDeclaration = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example|Benchmark)\w*)\(`)
	markdownLink    = regexp.MustCompile(`\]\(([^)]+)\)`)
	goBlock         = regexp.MustCompile("(?ms)^```go\n(.*?)^```$")
	leadingIndent   = regexp.MustCompile(`(?m)^[ \t]+`)
)

// A test that the manual cites as evidence must exist.
func TestDocuments_CiteTestsThatExist(t *testing.T) {
	written := map[string]bool{}
	for _, source := range readRepoFiles(t, "_test.go") {
		for _, m := range testDeclaration.FindAllStringSubmatch(source, -1) {
			written[m[1]] = true
		}
	}
	cited := 0
	for path, text := range readRepoFiles(t, ".md") {
		for _, name := range citedTest.FindAllString(text, -1) {
			cited++
			if !written[name] {
				t.Errorf("%s cites %s, and no test has that name", path, name)
			}
		}
	}
	if cited == 0 || len(written) == 0 {
		t.Errorf("%d tests cited, %d found", cited, len(written))
	}
}

func TestDocuments_LinkToFilesThatExist(t *testing.T) {
	for path, text := range readRepoFiles(t, ".md") {
		for _, m := range markdownLink.FindAllStringSubmatch(text, -1) {
			target, _, _ := strings.Cut(m[1], "#")
			if target == "" || strings.Contains(target, "://") {
				continue
			}
			if _, err := os.Stat(filepath.Join(filepath.Dir(path), target)); err != nil {
				t.Errorf("%s links to %s: %v", path, m[1], err)
			}
		}
	}
}

// Each Go block in the manual is copied from a test or an example, so it compiles, and most blocks
// run. The tests of cmd/raftlease run the manual's shell commands.
func TestDocuments_GoCodeComesFromTests(t *testing.T) {
	var sources []string
	for _, source := range readRepoFiles(t, "_test.go") {
		sources = append(sources, leadingIndent.ReplaceAllString(source, ""))
	}
	found := 0
	for path, text := range readRepoFiles(t, ".md") {
		for _, m := range goBlock.FindAllStringSubmatch(text, -1) {
			found++
			code := "\n" + leadingIndent.ReplaceAllString(m[1], "")
			if !slices.ContainsFunc(sources, func(s string) bool { return strings.Contains(s, code) }) {
				t.Errorf("%s has Go code that is in no test, line for line:\n%s", path, m[1])
			}
		}
	}
	if found == 0 {
		t.Error("no Go code found in any document")
	}
}

// readRepoFiles returns the contents of all files in the repository whose names end in suffix, by path.
func readRepoFiles(t testing.TB, suffix string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == ".git" || d.Name() == "node_modules"):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, suffix):
			return nil
		}
		b, err := os.ReadFile(path)
		files[path] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
