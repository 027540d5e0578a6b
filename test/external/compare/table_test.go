package compare

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
)

// tableHeader has the column labels of the table.
var tableHeader = []string{"fault", "store", "two holders", "stale writes", "no holder", "no grants"}

// printTable prints rows in aligned columns. It bypasses the test's log, which go test shows only with -v.
func printTable(rows [][]string) {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintf(w, "Two workers compete for a lease with a TTL of %v. The holder writes to a fenced resource every %v.\n\n", ttl, writeInterval)
	for _, row := range slices.Insert(omitRepeatedFaults(rows), 0, tableHeader) {
		fmt.Fprintln(w, strings.ReplaceAll(strings.Join(row, "\t"), "**", ""))
	}
	fmt.Fprintln(w, "\nA stale write is accepted if both holders have the same token. docs/guides/choosing-a-store.md explains the results.")
	w.Flush()
}

// formatTable formats rows as the table of the document.
func formatTable(rows [][]string) string {
	text := formatRow(tableHeader) + strings.Repeat("|---", len(tableHeader)) + "|\n"
	for _, row := range omitRepeatedFaults(rows) {
		text += formatRow(row)
	}
	return text
}

func formatRow(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// omitRepeatedFaults returns a copy of rows that names each fault only in its first row.
func omitRepeatedFaults(rows [][]string) [][]string {
	result := make([][]string, len(rows))
	for i, row := range rows {
		result[i] = slices.Clone(row)
		if i > 0 && row[0] == rows[i-1][0] {
			result[i][0] = ""
		}
	}
	return result
}

// findTable returns the table of measurements in a document.
func findTable(doc string) (string, error) {
	header := formatRow(tableHeader)
	_, rest, _ := strings.Cut(doc, header)
	body, _, found := strings.Cut(rest, "|\n\n")
	if !found {
		return "", fmt.Errorf("the document has no table with the header %q and an empty line after it", tableHeader)
	}
	return header + body + "|\n", nil
}

// checkComplete returns an error unless TestCompare has measured every row. A subtest that is skipped or not selected
// leaves no row, and does not fail the test.
func checkComplete(rows [][]string) error {
	want := 0
	for _, sc := range scenarios {
		want += len(sc.scripts())
	}
	if len(rows) != want {
		return fmt.Errorf("only %d of %d rows were measured: the whole table needs PostgreSQL and every subtest of TestCompare", len(rows), want)
	}
	return nil
}

// writeTable replaces the table in the document at path. It refuses an incomplete table.
func writeTable(path string, rows [][]string) error {
	if err := checkComplete(rows); err != nil {
		return fmt.Errorf("-write leaves %s unchanged: %w", path, err)
	}
	doc, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	old, err := findTable(string(doc))
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(strings.Replace(string(doc), old, formatTable(rows), 1)), 0o644)
}

func TestWriteTable_RefusesAnIncompleteTable(t *testing.T) {
	var rows [][]string
	for _, sc := range scenarios {
		for _, script := range sc.scripts() {
			rows = append(rows, append([]string{sc.name, script.store}, outcome{}.row()...))
		}
	}
	document := func(rows [][]string) string { return "Before.\n\n" + formatTable(rows) + "\nAfter.\n" }
	path, original := filepath.Join(t.TempDir(), "guide.md"), document(rows[:1])
	must(t, os.WriteFile(path, []byte(original), 0o644))
	for _, c := range []struct {
		rows    [][]string
		want    string
		wantErr bool
	}{
		{nil, original, true},
		{rows[1:], original, true},
		{rows, document(rows), false},
	} {
		writeErr := writeTable(path, c.rows)
		got, err := os.ReadFile(path)
		must(t, err)
		if string(got) != c.want || (writeErr != nil) != c.wantErr {
			t.Errorf("with %d rows: error %v, want one: %v; the document is\n%s\nwant\n%s", len(c.rows), writeErr, c.wantErr, got, c.want)
		}
	}
}
