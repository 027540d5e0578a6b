package sqlstore

import (
	"fmt"
	"time"
)

// clusterStatements holds the SQL for the cluster table, as the type statements does for the lease table. A comment on
// a field lists the statement's arguments before the colon. "Lookup" means a query for Store.lookup. The golden files
// contain the field names.
type clusterStatements struct {
	schema string // creates the table unless it exists
	probe  string // selects every column and no row

	read   string // name: a lookup of the columns value and updated, and the database's time
	create string // name, value: inserts the row unless it exists
	change string // name, value, version: updates the row if it has that version
	find   string // Dialect.prefixArgs: a lookup of the value of each row written within discoveryWindow
	forget string // Dialect.prefixArgs: deletes the rows older than rowRetention
}

const clusterSchema = `{create} (
  name    {text} NOT NULL PRIMARY KEY, -- of a cluster; of a replica, with its disk behind it
  value   {long} NOT NULL,             -- the record of the cluster; the address of the replica
  updated {integer} NOT NULL              -- UTC milliseconds, by the database's clock; rises
){options}`

// clusterStatements returns the SQL for a table.
func (d Dialect) clusterStatements(table string) clusterStatements {
	text := func(s string) string { return d.expandTemplate(s, table, "{result}", "updated") }
	before := func(age time.Duration) string { return fmt.Sprintf("{clock} - %d", age.Milliseconds()) }
	return clusterStatements{
		schema: text(clusterSchema),
		probe:  text(`SELECT COUNT(*) FROM {leases} WHERE 1 = 0 AND (name IS NULL OR value IS NULL OR updated > 0)`),
		read:   text(lookupSelect + `value, updated, {clock}` + lookupWhere + `name = {name}`),
		create: text(`{begin}INSERT INTO {leases} (name, value, updated)
{output}VALUES ({name}, {value}, {clock}){onConflict}{end}`),
		change: text(`{begin}UPDATE {leases} SET value = {value}, updated = CASE WHEN updated < {clock} THEN {clock} ELSE updated + 1 END
{output}WHERE name = {name} AND updated = {version}{end}`),
		find:   text(lookupSelect + `value` + lookupWhere + `{hasPrefix} AND updated > ` + before(discoveryWindow)),
		forget: text(`DELETE FROM {leases} WHERE {hasPrefix} AND updated < ` + before(rowRetention)),
	}
}
