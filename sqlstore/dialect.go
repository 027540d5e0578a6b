package sqlstore

import (
	"strings"
	"unicode/utf8"

	"github.com/raftlease/raftlease/lease"
)

// Dialect selects the SQL syntax and the interpretation of driver errors for one kind of database.
// Use [Postgres], [MySQL], [SQLServer] or [SQLite]. The zero value is invalid.
type Dialect struct {
	name      string
	quote     func(identifier string) string
	fragments fragments
	// parameter returns the placeholder for an argument; kind is its type on PostgreSQL.
	parameter func(position int, kind string) string
	classify  func(err error) errorClass
	// prefixArgs returns the arguments of statements.list.
	prefixArgs func(prefix string) []any
	// notifyingRelease wraps {release} with a notification on {channel}. It is "" if the database has no notifications.
	notifyingRelease string
	// triggers returns the query for the names of a table's triggers. schema may be empty. All
	// three arguments have passed checkTable, so they are safe inside a string literal.
	triggers func(schema, table, quoted string) string
	// keys returns the query for a table's keyState, with the arguments of triggers. It returns no
	// row for a view or a synonym.
	keys func(schema, table, quoted string) string
	// otherSchemas returns the query for the schemas in which an unqualified name would find another table if the first
	// one were dropped, or if the user had access. It is nil without a search path.
	otherSchemas func(table, quoted string) string
	// isNoTable reports whether err says that the table does not exist.
	isNoTable func(err error) bool
	// mysqlProtocol means that parameters have no numbers, that a write returns no row, and that sessions need
	// mysqlSession.
	mysqlProtocol bool
	// embedded means that there is no server: the clock is this machine's, and no connection is better than another.
	embedded bool
}

// String returns "postgres", "mysql", "sqlserver" or "sqlite".
func (d Dialect) String() string { return d.name }

// Schema returns the SQL that creates a store's table, for use in a migration tool. table has the
// format and default of [Config.Table]. The SQL is idempotent.
func (d Dialect) Schema(table string) (string, error) {
	t, err := Config{Table: table}.quotedTable(d)
	if err != nil {
		return "", err
	}
	return d.statements(t).schema + ";\n", nil
}

// ClusterSchema is like [Dialect.Schema], but returns the SQL for the table that [Config.Cluster]
// uses: table with the suffix "_cluster".
func (d Dialect) ClusterSchema(table string) (string, error) {
	c := Config{Table: table}.withDefaults()
	if _, err := c.quotedTable(d); err != nil {
		return "", err
	}
	return d.clusterStatements(d.quoteTable(c.Table+clusterSuffix)).schema + ";\n", nil
}

// quoteTable quotes "name" or "schema.name".
func (d Dialect) quoteTable(name string) string {
	schema, name, ok := strings.Cut(name, ".")
	if !ok {
		return d.quote(schema)
	}
	return d.quote(schema) + "." + d.quote(name)
}

// prefixRange is Dialect.prefixArgs for databases that sort names by byte. The upper bound is longer than any name and
// consists of the largest rune.
func prefixRange(prefix string) []any {
	return []any{prefix, prefix + strings.Repeat(string(utf8.MaxRune), lease.MaxNameLen/utf8.UTFMax+1)}
}

// Dialects returns all supported dialects.
func Dialects() []Dialect { return []Dialect{Postgres, SQLServer, SQLite, MySQL} }

// isZero reports whether d is the zero value.
func (d Dialect) isZero() bool { return d.quote == nil }

// maxIdentifierLen limits each part of a table's name. PostgreSQL keeps 63 bytes, and the table's index has a longer
// name.
const maxIdentifierLen = 48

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
	if s == "" || len(s) > maxIdentifierLen || s[0] >= '0' && s[0] <= '9' {
		return false
	}
	return strings.IndexFunc(s, func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}) < 0
}
