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

const repoRoot = "../.."

var (
	citedTest       = regexp.MustCompile(`\b(?:Test|Fuzz|Example|Benchmark)[A-Z_]\w*`)
	testDeclaration = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example|Benchmark)\w*)\(`)
	goTestCommand   = regexp.MustCompile("go test [^`\n]*")
	testSelector    = regexp.MustCompile(`\s-(run|bench|fuzz)[ =]['"]?([^\s'"/]*)`) // up to the name of a subtest
	packageArgument = regexp.MustCompile(`^\./[\w/-]+$`)
	citedPath       = regexp.MustCompile("(?:`(?:\\./)?| \\./)([\\w.-]+(?:/[\\w.-]*)+|\\w+\\.go\\b)")
	citedPage       = regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
	markdownLink    = regexp.MustCompile(`\]\(([^)]+)\)`)
	heading         = regexp.MustCompile(`(?m)^#+ (.*)`)
	explicitAnchor  = regexp.MustCompile(`<a id="([^"]+)"></a>`)
	notInAnchor     = regexp.MustCompile(`[^\pL\pN _-]`)
	codeBlock       = regexp.MustCompile("(?ms)^```.*?^```$")
	goBlock         = regexp.MustCompile("(?ms)^```go\n(.*?)^```$")
	leadingIndent   = regexp.MustCompile(`(?m)^[ \t]+`)
)

// generatedPaths are the paths in the manual that exist only after a command has written them.
var generatedPaths = []string{"bench/compare/results"}

// A test, benchmark, fuzz target or example that the manual cites as evidence must exist.
func TestDocuments_CiteTestsThatExist(t *testing.T) {
	tests := readTestNames(t)
	cited := 0
	for path, text := range readRepoFiles(t, ".md") {
		for _, name := range citedTest.FindAllString(text, -1) {
			cited++
			if !slices.Contains(tests[""], name) {
				t.Errorf("%s cites %s, and no test has that name", path, name)
			}
		}
	}
	if cited == 0 {
		t.Error("no test is cited")
	}
}

// "go test" succeeds if its pattern selects nothing, so a reader would not notice that a test was renamed or moved.
func TestDocuments_TestCommandsSelectTests(t *testing.T) {
	tests := readTestNames(t)
	found := 0
	for path, text := range readRepoFiles(t, ".md") {
		for _, command := range goTestCommand.FindAllString(text, -1) {
			found++
			for _, selector := range unmatchedSelectors(command, tests) {
				t.Errorf("%s: %s selects nothing in: %s", path, selector, command)
			}
		}
	}
	if found == 0 {
		t.Error("no test command found")
	}
}

func TestUnmatchedSelectors(t *testing.T) {
	tests := map[string][]string{"": {"TestScale", "BenchmarkIdle", "FuzzDecode"}, "kube": {"TestScale"}, "bench": {"BenchmarkIdle"}}
	for command, want := range map[string][]string{
		"go test ./kube -v -run Scale":                     nil,
		"go test ./kube -run '^TestScale$/down'":           nil,
		"go test -run '/mysql' -fuzz=Decode .":             nil,
		"go test PACKAGE -run '^$' -bench NAME":            nil,
		"go test ./kube -v -run ScaleUp":                   {"-run ScaleUp"},
		"go test ./bench -run Scale":                       {"-run Scale"},
		"go test ./kube -bench Scale":                      {"-bench Scale"},
		"go test ./bench -run '^$' -bench 'Renew|Idle'":    {"-bench Renew"},
		"go test ./bench ./kube -run Scale -bench Idle -v": nil,
	} {
		if got := unmatchedSelectors(command, tests); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

// unmatchedSelectors returns the patterns of a "go test" command that select no function in the command's packages.
func unmatchedSelectors(command string, tests map[string][]string) (unmatched []string) {
	var names []string
	packages := slices.DeleteFunc(strings.Fields(command), func(word string) bool { return !packageArgument.MatchString(word) })
	for _, dir := range packages {
		names = append(names, tests[filepath.Clean(dir)]...)
	}
	if len(packages) == 0 {
		names = tests[""]
	}
	for _, m := range testSelector.FindAllStringSubmatch(command, -1) {
		for pattern := range strings.SplitSeq(m[2], "|") {
			selects := func(name string) bool {
				matched, _ := regexp.MatchString(pattern, name) // an invalid pattern selects nothing
				return matched && strings.HasPrefix(name, "Benchmark") == (m[1] == "bench")
			}
			if pattern != "^$" && pattern != "NAME" && !slices.ContainsFunc(names, selects) {
				unmatched = append(unmatched, "-"+m[1]+" "+pattern)
			}
		}
	}
	return unmatched
}

// readTestNames returns the names of the tests, benchmarks, fuzz targets and examples by directory, and all of them under "".
func readTestNames(t testing.TB) map[string][]string {
	t.Helper()
	tests := map[string][]string{}
	for path, source := range readRepoFiles(t, "_test.go") {
		dir, err := filepath.Rel(repoRoot, filepath.Dir(path))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range testDeclaration.FindAllStringSubmatch(source, -1) {
			tests[dir], tests[""] = append(tests[dir], m[1]), append(tests[""], m[1])
		}
	}
	return tests
}

// A path in backticks or in a command must exist if it starts with a directory of the repository's root, and so must a
// Go file that is named without its directory. Other text with a slash can be a lease name or an import path.
func TestDocuments_CitePathsThatExist(t *testing.T) {
	goFiles := map[string]bool{}
	for path := range readRepoFiles(t, ".go") {
		goFiles[filepath.Base(path)] = true
	}
	cited := 0
	for path, text := range readRepoFiles(t, ".md") {
		for _, m := range citedPath.FindAllStringSubmatch(text, -1) {
			target := strings.TrimRight(m[1], "./")
			top, _, hasDir := strings.Cut(m[1], "/")
			if (hasDir && !exists(repoRoot, top)) || slices.Contains(generatedPaths, target) {
				continue
			}
			cited++
			if !goFiles[target] && !exists(repoRoot, target) {
				t.Errorf("%s cites %s, which does not exist", path, target)
			}
		}
	}
	if cited == 0 {
		t.Error("no path is cited")
	}
}

// Comments, messages and manifests send their readers to pages of the manual.
func TestDocuments_CitedBySourcesExist(t *testing.T) {
	for _, suffix := range []string{".go", ".proto", ".yaml", ".service"} {
		for path, text := range readRepoFiles(t, suffix) {
			for _, page := range citedPage.FindAllString(text, -1) {
				if !exists(repoRoot, page) {
					t.Errorf("%s cites %s, which does not exist", path, page)
				}
			}
		}
	}
}

func TestDocuments_LinkToFilesAndHeadingsThatExist(t *testing.T) {
	pages := readRepoFiles(t, ".md")
	for path, text := range pages {
		for _, m := range markdownLink.FindAllStringSubmatch(text, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, hasAnchor := strings.Cut(m[1], "#")
			target := path
			if file != "" {
				target = filepath.Join(filepath.Dir(path), file)
			}
			if page, isPage := pages[target]; !exists(target) {
				t.Errorf("%s links to %s, which does not exist", path, m[1])
			} else if isPage && hasAnchor && !slices.Contains(anchors(page), anchor) {
				t.Errorf("%s links to %s, and that page has no such heading", path, m[1])
			}
		}
	}
}

// anchors returns the anchors that GitHub gives to the headings of a page, and those that the page sets itself.
func anchors(page string) (all []string) {
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		all = append(all, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	for _, m := range explicitAnchor.FindAllStringSubmatch(page, -1) {
		all = append(all, m[1])
	}
	return all
}

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return err == nil
}

// Each Go block in the manual is copied from a test or an example, so it compiles, and most blocks
// run. The tests in cmd/raftlease/test/manual run the manual's shell commands.
func TestDocuments_GoCodeComesFromTests(t *testing.T) {
	tests := readTestCode(t)
	found := 0
	for path, text := range readRepoFiles(t, ".md") {
		for i, m := range goBlock.FindAllStringSubmatch(text, -1) {
			found++
			if path == readmePath && i < 2 {
				continue // TestReadme_ProgramRunsAsPrinted and TestReadme_ProgramBuildsForThreeReplicas read them
			}
			if path == gettingStartedPath && strings.HasPrefix(m[1], "package main\n") {
				continue // TestGettingStarted_ReplicasTakeOver runs it
			}
			if !tests.contains(m[1]) {
				t.Errorf("%s has Go code that is in no test, line for line:\n%s", path, m[1])
			}
		}
	}
	if found == 0 {
		t.Error("no Go code found in any document")
	}
}

// testCode holds the sources of all tests and examples, without their indentation.
type testCode []string

func readTestCode(t testing.TB) (sources testCode) {
	t.Helper()
	for path, source := range readRepoFiles(t, ".go") {
		if strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, repoRoot+"/examples/") {
			sources = append(sources, leadingIndent.ReplaceAllString(source, ""))
		}
	}
	return sources
}

// contains reports whether one source has the lines of code, at any indentation.
func (sources testCode) contains(code string) bool {
	code = "\n" + leadingIndent.ReplaceAllString(code, "")
	return slices.ContainsFunc(sources, func(s string) bool { return strings.Contains(s, code) })
}

// readRepoFiles returns the contents of all files in the repository whose names end in suffix, by path.
func readRepoFiles(t testing.TB, suffix string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(repoRoot, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == ".git" || d.Name() == "node_modules"):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, suffix):
			return nil
		}
		b, err := os.ReadFile(path)
		files[filepath.ToSlash(path)] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
