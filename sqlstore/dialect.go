package sqlstore

import (
	"strings"
	"unicode/utf8"

	"github.com/raftlease/raftlease/lease"
)

// Dialect selects the SQL syntax and the interpretation of driver errors for one kind of database.
// Use [Postgres], [MySQL], [SQLServer] or [SQLite]. The zero value is invalid.
type Dialect struct {
	name  string
	quote func(identifier string) string
	words words
	// parameter is what stands for an argument in a statement; kind is its type on
	// PostgreSQL.
	parameter func(position int, kind string) string
	judge     func(err error) verdict
	// prefix returns the arguments of statements.list.
	prefix func(prefix string) []any
	// notifies is {release} with a notification on {channel}; "" where there are
	// none.
	notifies string
	// triggers returns the query for the names of a table's triggers. schema may be empty. All
	// three arguments have passed checkTable, so they are safe inside a string literal.
	triggers func(schema, table, quoted string) string
	// keys returns the query for a table's keyState, with the arguments of triggers. It returns no
	// row for a view or a synonym.
	keys func(schema, table, quoted string) string
	// others returns the query for the schemas in which an unqualified name would find another table
	// if the first one were dropped, or if the user had access. It is nil without a search path.
	others func(table, quoted string) string
	// noTable reports whether err says that the table does not exist.
	noTable func(err error) bool
	// unnumbered says that parameters have no numbers, that a write returns no row, and that
	// sessions need mysqlSession.
	unnumbered bool
	// local says that there is no server: the clock is this machine's, and no connection is better
	// than another.
	local bool
}

// String returns "postgres", "mysql", "sqlserver" or "sqlite".
func (d Dialect) String() string { return d.name }

// Schema returns the SQL that creates a store's table, for use in a migration tool. table has the
// format and default of [Config.Table]. The SQL is idempotent.
func (d Dialect) Schema(table string) (string, error) {
	t, err := Config{Table: table}.table(d)
	if err != nil {
		return "", err
	}
	return d.statements(t).schema + ";\n", nil
}

// ClusterSchema is like [Dialect.Schema], but returns the SQL for the table that [Config.Cluster]
// uses: table with the suffix "_cluster".
func (d Dialect) ClusterSchema(table string) (string, error) {
	c := Config{Table: table}.withDefaults()
	if _, err := c.table(d); err != nil {
		return "", err
	}
	return d.clusterStatements(d.table(c.Table+clusterSuffix)).schema + ";\n", nil
}

// table quotes "name" or "schema.name".
func (d Dialect) table(name string) string {
	schema, name, ok := strings.Cut(name, ".")
	if !ok {
		return d.quote(schema)
	}
	return d.quote(schema) + "." + d.quote(name)
}

// between is Dialect.prefix where names are ordered by the byte. No name is longer
// than the end, nor has a larger rune.
func between(prefix string) []any {
	return []any{prefix, prefix + strings.Repeat(string(utf8.MaxRune), lease.MaxNameLen/utf8.UTFMax+1)}
}

// Dialects returns all supported dialects.
func Dialects() []Dialect { return []Dialect{Postgres, SQLServer, SQLite, MySQL} }

// none reports whether d is the zero value.
func (d Dialect) none() bool { return d.quote == nil }

// identifierLen is the longest part of a table's name. PostgreSQL keeps 63
// bytes, and the index of the table has a longer name.
const identifierLen = 48

// checkTable checks the parts of a table's name.
func checkTable(f *lease.Faults, name string) {
	parts := strings.Split(name, ".")
	ok := len(parts) <= 2
	for _, p := range parts {
		ok = ok && isIdentifier(p)
	}
	if !ok {
		f.Add("Table", name, "name or schema.name, where each part is 1 to 48 ASCII letters, digits and underscores and does not start with a digit")
	}
}

func isIdentifier(s string) bool {
	if s == "" || len(s) > identifierLen || s[0] >= '0' && s[0] <= '9' {
		return false
	}
	return strings.IndexFunc(s, func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}) < 0
}
