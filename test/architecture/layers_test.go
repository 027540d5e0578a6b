package architecture

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestLayers_ImportOnlyDownward(t *testing.T) {
	for _, violation := range CheckLayers(ImportRules) {
		t.Error(violation)
	}
}

func TestCheckLayers_FindsViolations(t *testing.T) {
	got := CheckLayers([]ImportRule{
		{Path: "internal/disk/a", Allowed: []string{"internal/disk/b", "internal/base/c", "internal/consensus/d", "lease"}},
		{Path: "internal/util"},
		{Path: "client", Allowed: []string{"internal/node/e"}},
	})
	want := []string{
		"internal/disk/a may not import internal/consensus/d, which is in a higher layer",
		"internal/util is in no layer: move it into one of [testkit hosted nodeconfig node membership consensus disk leases jobstate network base]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLayers_MatchTheMapOfPackages(t *testing.T) {
	page, err := os.ReadFile("../../internal/README.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for _, row := range regexp.MustCompile("(?m)^\\| \\[?`internal/(\\w+)`").FindAllSubmatch(page, -1) {
		documented = append(documented, string(row[1]))
	}
	if !slices.Equal(documented, Layers) {
		t.Errorf("the table of layers has %q, want %q", documented, Layers)
	}
}
