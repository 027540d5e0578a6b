package compare

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const documentPath = "README.md"

func readDocument(t testing.TB) string {
	t.Helper()
	b, err := os.ReadFile(documentPath)
	must(t, err)
	return string(b)
}

// The table in README.md lists the scenarios of the code, with the outcome that the tests require of each.
func TestDocument_TableMatchesScenarios(t *testing.T) {
	doc := readDocument(t)
	if text := fmt.Sprintf("TTL of %g s", ttl.Seconds()); !strings.Contains(strings.Join(strings.Fields(doc), " "), text) {
		t.Errorf("%s does not contain: %s", documentPath, text)
	}
	table, err := findTable(doc)
	must(t, err)
	lines := strings.Split(strings.TrimSpace(table), "\n")[2:]
	for _, sc := range scenarios {
		for k, script := range sc.scripts() {
			if len(lines) == 0 {
				t.Fatalf("no row for %s on %s", sc.name, script.store)
			}
			row := lines[0]
			lines = lines[1:]
			cells := strings.Split(strings.Trim(row, "| "), " | ")
			want := []string{sc.name, script.store, map[bool]string{true: "**yes**", false: "no"}[script.wantOverlap], string(script.wantStale)}
			if k > 0 { // only a scenario's first row names it
				cells, want[0] = append([]string{""}, cells...), ""
			}
			for j, text := range want {
				if len(cells) != len(tableHeader) || !strings.HasPrefix(cells[j], text) || (text == "" && cells[j] != "") {
					t.Errorf("row %q: want %q in each of the first cells", row, want)
					break
				}
			}
		}
	}
	if len(lines) > 0 {
		t.Errorf("rows without a scenario: %q", lines)
	}
}

// The README states the outcome that TestTradeOff requires of each of its scenarios.
func TestDocument_ReadmeMatchesScenarios(t *testing.T) {
	readme, err := os.ReadFile("../../../README.md")
	must(t, err)
	describe := func(x script) string {
		switch {
		case x.wantStale == staleAccepted:
			return "**two holders with the same token**; fencing rejects neither"
		case x.wantOverlap:
			return "**two holders**; fencing rejects one"
		case x.wantStale == staleRejected:
			return "one holder; fencing rejects a late write"
		}
		return "one holder"
	}
	for _, sc := range scenarios {
		row := formatRow([]string{sc.name, describe(sc.sql), describe(sc.raft)})
		if sc.runOnSQLite != nil && !strings.Contains(string(readme), row) {
			t.Errorf("README.md lacks the row: %s", row)
		}
	}
}
