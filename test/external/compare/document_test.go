package compare

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const documentPath = "../../../docs/COMPARISON.md"

func document(t testing.TB) string {
	t.Helper()
	b, err := os.ReadFile(documentPath)
	must(t, err)
	return string(b)
}

// header has the column labels of the table.
var header = []string{"fault", "store", "two holders", "stale writes", "no holder", "no grants"}

// table prints rows as the table of the document. A fault is named only in its first row.
func table(rows [][]string) string {
	text := line(header) + strings.Repeat("|---", len(header)) + "|\n"
	last := ""
	for _, r := range rows {
		if r == nil {
			continue // it failed
		}
		cells := append([]string{r[0]}, r[1:]...)
		if r[0] == last {
			cells[0] = ""
		}
		last = r[0]
		text += line(cells)
	}
	return text
}

func line(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// measured returns the table of the document.
func measured(t testing.TB, doc string) string {
	t.Helper()
	from := strings.Index(doc, line(header))
	if from < 0 {
		t.Fatalf("%s has no table with the header %v", documentPath, header)
	}
	length := strings.Index(doc[from:], "|\n\n")
	if length < 0 {
		t.Fatalf("no empty line after the table of %s", documentPath)
	}
	return doc[from : from+length+2]
}

// The table of docs/COMPARISON.md has the situations of the code, with what the
// tests demand of each.
func TestDocument_TableIsThatOfTheCode(t *testing.T) {
	doc := document(t)
	if text := fmt.Sprintf("TTL of %g s", ttl.Seconds()); !strings.Contains(strings.Join(strings.Fields(doc), " "), text) {
		t.Errorf("%s does not say: %s", documentPath, text)
	}
	lines := strings.Split(strings.TrimSpace(measured(t, doc)), "\n")[2:]
	for _, x := range situations {
		for k, on := range x.stores() {
			if len(lines) == 0 {
				t.Fatalf("no row for %s on %s", x.name, on.store)
			}
			row := lines[0]
			lines = lines[1:]
			cells := strings.Split(strings.Trim(row, "| "), " | ")
			want := []string{x.name, on.store, map[bool]string{true: "**yes**", false: "no"}[on.overlap], string(on.late)}
			if k > 0 { // it stands in the first row
				cells, want[0] = append([]string{""}, cells...), ""
			}
			for j, text := range want {
				if len(cells) != len(header) || !strings.HasPrefix(cells[j], text) || text == "" && cells[j] != "" {
					t.Errorf("row %q: want %q in each of the first cells", row, want)
					break
				}
			}
		}
	}
	if len(lines) > 0 {
		t.Errorf("rows of no situation: %q", lines)
	}
}
