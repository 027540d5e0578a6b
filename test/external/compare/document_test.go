package compare

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const documentPath = "../../../docs/guides/choosing-a-store.md"

func readDocument(t testing.TB) string {
	t.Helper()
	b, err := os.ReadFile(documentPath)
	must(t, err)
	return string(b)
}

// tableHeader has the column labels of the table.
var tableHeader = []string{"fault", "store", "two holders", "stale writes", "no holder", "no grants"}

// formatTable formats rows as the table of the document. A fault is named only in its first row.
func formatTable(rows [][]string) string {
	text := formatRow(tableHeader) + strings.Repeat("|---", len(tableHeader)) + "|\n"
	last := ""
	for _, r := range rows {
		if r == nil {
			continue // its subtest failed
		}
		cells := append([]string{r[0]}, r[1:]...)
		if r[0] == last {
			cells[0] = ""
		}
		last = r[0]
		text += formatRow(cells)
	}
	return text
}

func formatRow(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// findTable returns the table of measurements in the document.
func findTable(t testing.TB, doc string) string {
	t.Helper()
	from := strings.Index(doc, formatRow(tableHeader))
	if from < 0 {
		t.Fatalf("%s has no table with the header %v", documentPath, tableHeader)
	}
	length := strings.Index(doc[from:], "|\n\n")
	if length < 0 {
		t.Fatalf("no empty line after the table of %s", documentPath)
	}
	return doc[from : from+length+2]
}

// The table in docs/guides/choosing-a-store.md lists the scenarios of the code, with the outcome that the tests require of each.
func TestDocument_TableMatchesScenarios(t *testing.T) {
	doc := readDocument(t)
	if text := fmt.Sprintf("TTL of %g s", ttl.Seconds()); !strings.Contains(strings.Join(strings.Fields(doc), " "), text) {
		t.Errorf("%s does not contain: %s", documentPath, text)
	}
	lines := strings.Split(strings.TrimSpace(findTable(t, doc)), "\n")[2:]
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
				if len(cells) != len(tableHeader) || !strings.HasPrefix(cells[j], text) || text == "" && cells[j] != "" {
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
