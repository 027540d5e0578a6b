package sqlstore

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

const documentPath = "../docs/reference/sql.md"

// schemaSection matches the part of the document that has the schema of one dialect.
var schemaSection = regexp.MustCompile("(?s)### [^\n]*: `(\\w+)`\n\n```sql\n(.*?)```\n")

// columnComment matches the comment on a column. The document explains the columns once, in a table.
var columnComment = regexp.MustCompile(` +-- .*`)

func TestDocument_SchemaMatchesCode(t *testing.T) {
	printed := map[string]string{}
	for _, m := range schemaSection.FindAllStringSubmatch(readDocument(t), -1) {
		printed[m[1]] = m[2]
	}
	for _, d := range Dialects() {
		want, err := d.Schema("")
		if err != nil {
			t.Fatal(err)
		}
		want = columnComment.ReplaceAllString(want, "")
		if got := printed[d.String()]; got != want {
			t.Errorf("%s has for %s\n%s\nbut the code has, and `raftlease sql schema --dialect %s` prints\n%s", documentPath, d, got, d, want)
		}
	}
	if len(printed) != len(Dialects()) {
		t.Errorf("%s has the schemas of %d dialects, want %d", documentPath, len(printed), len(Dialects()))
	}
}

// columnLine matches a column in a table's definition.
var columnLine = regexp.MustCompile(`(?m)^  (\w+) +(?:text|TEXT|n?varchar|bigint|INTEGER|int|integer|bytea|BLOB|varbinary|mediumblob)\b`)

func TestDocument_ExplainsEveryColumn(t *testing.T) {
	text := readDocument(t)
	for _, d := range Dialects() {
		schema, err := d.Schema("")
		if err != nil {
			t.Fatal(err)
		}
		columns := columnLine.FindAllStringSubmatch(schema, -1)
		if want := 8; len(columns) != want {
			t.Errorf("%s: %d columns found, want %d; does the test know their types?", d, len(columns), want)
		}
		for _, c := range columns {
			if row := fmt.Sprintf("\n| `%s` | ", c[1]); !strings.Contains(text, row) {
				t.Errorf("%s does not explain the column %s", documentPath, c[1])
			}
		}
	}
}

func readDocument(t testing.TB) string {
	t.Helper()
	b, err := os.ReadFile(documentPath)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
