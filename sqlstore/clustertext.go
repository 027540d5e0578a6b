package sqlstore

import (
	"fmt"
	"time"
)

// clusterStatements are the texts for the table of clusters, in the manner of statements.
// The arguments are always in this order: name, value, the version last seen; or those of
// Dialect.prefix.
type clusterStatements struct {
	schema string // creates the table unless it is there
	probe  string // reads every column of no row

	read   string // name: a lookup of value, updated and the time
	create string // name, value: makes the row, or nothing if it is there
	change string // name, value, version: writes the row if that is its version
	find   string // Dialect.prefix: a lookup of the value of each row that was written lately enough, see known
	forget string // Dialect.prefix: deletes the rows that were not, see kept
}

const clusterSchema = `{create} (
  name    {text} NOT NULL PRIMARY KEY, -- of a cluster; of a replica, with its disk behind it
  value   {long} NOT NULL,             -- the record of the cluster; the address of the replica
  updated {integer} NOT NULL              -- UTC milliseconds, by the database's clock; rises
){options}`

// clusterStatements returns the texts for a table.
func (d Dialect) clusterStatements(table string) clusterStatements {
	text := func(s string) string { return d.text(s, table, "{result}", "updated") }
	before := func(age time.Duration) string { return fmt.Sprintf("{clock} - %d", age.Milliseconds()) }
	return clusterStatements{
		schema: text(clusterSchema),
		probe:  text(`SELECT COUNT(*) FROM {leases} WHERE 1 = 0 AND (name IS NULL OR value IS NULL OR updated > 0)`),
		read:   text(lookupSelect + `value, updated, {clock}` + lookupWhere + `name = {name}`),
		create: text(`{begin}INSERT INTO {leases} (name, value, updated)
{output}VALUES ({name}, {value}, {clock}){once}{end}`),
		change: text(`{begin}UPDATE {leases} SET value = {value}, updated = CASE WHEN updated < {clock} THEN {clock} ELSE updated + 1 END
{output}WHERE name = {name} AND updated = {version}{end}`),
		find:   text(lookupSelect + `value` + lookupWhere + `{within} AND updated > ` + before(known)),
		forget: text(`DELETE FROM {leases} WHERE {within} AND updated < ` + before(kept)),
	}
}
