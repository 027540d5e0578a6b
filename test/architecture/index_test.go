package architecture

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

const (
	docsDir      = repoRoot + "/docs/"
	indexPath    = docsDir + "README.md"
	indexHeading = "\n## All pages\n"
)

func TestDocuments_IndexListsEveryPage(t *testing.T) {
	pages := readRepoFiles(t, ".md")
	for _, page := range unlistedPages(pages[indexPath], slices.Sorted(maps.Keys(pages))) {
		t.Errorf("%s does not list %s under %q", indexPath, page, strings.TrimSpace(indexHeading))
	}
}

func TestUnlistedPages(t *testing.T) {
	const index = "[on a path](guides/path.md)" + indexHeading + "[listed](guides/jobs.md), [a section](guides/leases.md#permits)"
	paths := []string{readmePath, indexPath}
	for _, page := range []string{"design/jobs.md", "guides/jobs.md", "guides/leases.md", "guides/path.md"} {
		paths = append(paths, docsDir+page)
	}
	if got, want := unlistedPages(index, paths), []string{"design/jobs.md", "guides/leases.md", "guides/path.md"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// unlistedPages returns the pages of the manual, among paths, that the index's full list lacks.
func unlistedPages(index string, paths []string) (unlisted []string) {
	_, list, _ := strings.Cut(index, indexHeading)
	for _, path := range paths {
		if page, inManual := strings.CutPrefix(path, docsDir); inManual && path != indexPath && !strings.Contains(list, "]("+page+")") {
			unlisted = append(unlisted, page)
		}
	}
	return unlisted
}

// The README leads each reader to a path through the manual.
func TestDocuments_ReadmeLinksToEveryPath(t *testing.T) {
	pages := readRepoFiles(t, ".md")
	paths, _, _ := strings.Cut(pages[indexPath], indexHeading)
	headings := anchors(paths)
	if len(headings) < 2 {
		t.Fatalf("%s has no path", indexPath)
	}
	for _, anchor := range headings[1:] { // the first is the title
		if link := "(docs/README.md#" + anchor + ")"; !strings.Contains(pages[readmePath], link) {
			t.Errorf("%s has no link %s", readmePath, link)
		}
	}
}
