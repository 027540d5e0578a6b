package architecture

import (
	"go/doc/comment"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// unpublishedDirs are the top-level directories whose packages serve only this repository.
var unpublishedDirs = []string{"bench", "cmd", "examples", "spec", "test", "tools"}

// The reader of a package page has neither the source nor the manual at hand. So a page shows every field, method and
// constant value that a program can reach, and refers to other things only by links that work.
func TestDocuments_PackagePagesStandAlone(t *testing.T) {
	site := readSite(t)
	public := site.publicDirs()
	for _, dir := range []string{".", "jobs", "integration/pgx", "transport/rpc/raftleasev1"} {
		if !slices.Contains(public, dir) {
			t.Errorf("%s is not among the public packages %q", dir, public)
		}
	}
	for _, dir := range public {
		for _, problem := range site.checkPage(dir) {
			t.Error(problem)
		}
	}
}

// notGoCode has the start of each block in an overview that is not Go code, by the package's directory.
var notGoCode = map[string]string{
	"envconfig":              "RAFTLEASE_ID,",       // a table
	"integration/prometheus": "raftlease_job_held{", // a query
	"jobs":                   "WITH marked AS (",    // SQL
}

// Each block of Go code in a package's overview is copied from a test or an example, so it compiles. A block that no
// other test needs goes into the file doc_test.go of its package.
func TestDocuments_OverviewCodeComesFromTests(t *testing.T) {
	site, tests := readSite(t), readTestCode(t)
	found := 0
	for _, dir := range site.publicDirs() {
		page := site.page(dir)
		for _, block := range page.Parser().Parse(page.Doc).Content {
			code, isCode := block.(*comment.Code)
			if !isCode || (notGoCode[dir] != "" && strings.HasPrefix(code.Text, notGoCode[dir])) {
				continue
			}
			found++
			if !tests.contains(code.Text) {
				t.Errorf("%s: the overview has code that is in no test, line for line:\n%s", site.fset.Position(page.overview), code.Text)
			}
		}
	}
	if found == 0 {
		t.Error("no Go code found in any overview")
	}
}

// readSite returns the package pages of this repository.
func readSite(t testing.TB) *site {
	t.Helper()
	sources := map[string]string{}
	for file, source := range readRepoFiles(t, ".go") {
		sources[strings.TrimPrefix(file, repoRoot+"/")] = source
	}
	return newSite(t, sources)
}

// publicDirs returns the directories of the packages that users import.
func (s *site) publicDirs() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.sources)), func(dir string) bool {
		top, _, _ := strings.Cut(dir, "/")
		return slices.Contains(unpublishedDirs, top) || isInternalPath(dir) || s.page(dir).Name == "main"
	})
}

func isInternalPath(importPath string) bool {
	return slices.Contains(strings.Split(importPath, "/"), "internal")
}

func TestCheckPage(t *testing.T) {
	const hidden = `package hidden
const Limit = 3
type base struct{ Inherited int }
type Record struct { base; Name string; secret int }
func (*Record) Held() bool { return true }`
	const manual = "// See the [guide].\n//\n// [guide]: " + repoURL + "/blob/main/"
	for name, c := range map[string]struct{ source, want string }{
		"literal constant":       {"const A = 3\nconst b = h.Limit", ""},
		"internal constant":      {"const A = 2 * h.Limit", "A has the internal value h.Limit"},
		"guarantee":              {"// F keeps G4.\nfunc F() {}", "cites G4"},
		"rule in a field":        {"type T struct {\nA int // by Rule 11\n}", "cites Rule 11"},
		"defined guarantee":      {"// F keeps G4:\n//   - G4, local expiry: the holder stops.\nfunc F() {}", ""},
		"unexported comment":     {"// f keeps G4; see run.go.\nfunc f() {}", ""},
		"path":                   {"// See docs/design/overview.md.\nvar V int", "names the file docs/design/overview.md"},
		"file":                   {"type T int\n// M is in run.go.\nfunc (T) M() {}", "names the file run.go"},
		"good doc links":         {"// See [T], [*T.A], [errors.Is], [h.Record.Held] and a[i].\ntype T struct{ A int }", ""},
		"unknown name":           {"// See [Gone].\ntype T int", "broken link [Gone]"},
		"unknown field":          {"// See [T.B].\ntype T struct{ A int }", "broken link [T.B]"},
		"unknown foreign name":   {"// See [h.Gone].\ntype T int", "broken link [h.Gone]"},
		"unknown package":        {"// See [" + repoPath + "/gone].\ntype T int", "broken link"},
		"undefined link":         {"// See the [user guide].\ntype T int", "broken link [user guide]"},
		"link to a heading":      {manual + "README.md#hold-a-lease\ntype T int", ""},
		"link to no file":        {manual + "GONE.md\ntype T int", "GONE.md, which does not exist"},
		"link to no heading":     {manual + "README.md#gone\ntype T int", "no such heading"},
		"bare link to no file":   {"// See " + repoURL + "/tree/main/gone.\ntype T int", "gone, which does not exist"},
		"complete alias":         {"// R has Name, Inherited and Held.\ntype R = h.Record", ""},
		"alias without field":    {"// R has Names, Inherited and Held.\ntype R = h.Record", "R omits Name"},
		"alias without method":   {"// R has Name and Inherited.\ntype R = h.Record", "R omits Held"},
		"alias without its base": {"// R has Name and Held.\ntype R = h.Record", "R omits Inherited"},
	} {
		t.Run(name, func(t *testing.T) {
			site := newSite(t, map[string]string{
				"internal/hidden/hidden.go": hidden,
				"shown/shown.go":            "package shown\nimport h \"" + path.Join(repoPath, "internal/hidden") + "\"\n" + c.source,
			})
			if got := site.publicDirs(); !slices.Equal(got, []string{"shown"}) {
				t.Fatalf("public packages: got %q, want only shown", got)
			}
			got := site.checkPage("shown")
			if c.want == "" && len(got) > 0 {
				t.Errorf("got %q, want no problem", got)
			}
			if c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
				t.Errorf("got %q, want one problem with %q", got, c.want)
			}
		})
	}
}
