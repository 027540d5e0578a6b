package sqlstore

import (
	"errors"
	"strings"
)

// SQLServer is SQL Server 2016 and later, by github.com/microsoft/go-mssqldb
// under its driver name "sqlserver".
//
// The project's own runs have no SQL Server. They run on Babelfish, a PostgreSQL
// that speaks its protocol and its language, with PostgreSQL's locks; so the
// statements rely on no lock but those of changes, which both have.
//
// A transaction that holds its lease by Store.Check keeps renewals of that
// lease waiting until it ends.
var SQLServer = Dialect{
	name:  "sqlserver",
	quote: func(s string) string { return "[" + s + "]" },
	words: words{
		// 255 bytes of UTF-8 are at most 255 units of UTF-16. The collation compares
		// units. That trailing spaces do not count in a comparison matters to no name and
		// no owner, which have none.
		text: "nvarchar(255) COLLATE Latin1_General_100_BIN2", integer: "bigint", bytes: "varbinary(max)", long: "nvarchar(max)",
		create: "IF OBJECT_ID(N'{leases}', N'U') IS NULL\nCREATE TABLE {leases}",
		clock:  sqlserverClock, lock: sqlserverLock, now: "@now",
		from: "OUTPUT inserted.token\n", end: ";\nCOMMIT TRANSACTION",
		nobody: "''", within: `name LIKE @p1 ESCAPE N'\'`,
		server: `SELECT @@VERSION, CASE transaction_isolation_level
  WHEN 1 THEN 'read uncommitted' WHEN 2 THEN 'read committed' WHEN 3 THEN 'repeatable read'
  WHEN 4 THEN 'serializable' WHEN 5 THEN 'snapshot' ELSE 'unspecified' END
FROM sys.dm_exec_sessions WHERE session_id = @@SPID`,
		check: `SET NOCOUNT ON;
UPDATE {leases} SET updated = updated + 1 WHERE name = {name};
SELECT ` + row + ` FROM {leases} WHERE name = {name}`,
	},
	parameter: numbered("@p"),
	judge:     judgeSQLServer,
	prefix:    like,
}

// Within one statement this is a constant that is read before the statement
// waits for locks.
const sqlserverClock = `DATEDIFF_BIG(millisecond, '1970-01-01T00:00:00', SYSUTCDATETIME())`

// A change keeps its lock to the end of the transaction, at every level of
// isolation and whether readers see versions or not; hints such as UPDLOCK would
// do so too, but a change cannot be mistaken for a read. What follows reads the
// clock after the wait. An error ends the batch and undoes all of it. With
// implicit transactions, the end of this one would leave another open.
const sqlserverLock = `SET NOCOUNT ON;
SET XACT_ABORT ON;
SET IMPLICIT_TRANSACTIONS OFF;
DECLARE @now bigint;
BEGIN TRANSACTION;
UPDATE {leases} SET updated = updated + 1 WHERE name = {name};
SET @now = {clock};
`

// like is Dialect.prefix for names that are not ordered by the byte.
func like(prefix string) []any {
	return []any{strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`, `[`, `\[`).Replace(prefix) + "%"}
}

// fatalClass is the severity from which on an error ends the connection.
const fatalClass = 20

// judgeSQLServer goes by the number and the severity of the error.
func judgeSQLServer(err error) verdict {
	var e interface {
		SQLErrorNumber() int32
		SQLErrorClass() uint8
	}
	if !errors.As(err, &e) || e.SQLErrorClass() >= fatalClass {
		return unclear
	}
	switch e.SQLErrorNumber() {
	case 1205, 1222, 3960, 3961: // dead-lock, lock time-out, changed under a snapshot
		return repeat
	case 2601, 2627, 2714, 1913, 219: // duplicate key, table, index, type of a table
		return exists
	}
	if strings.Contains(err.Error(), "could not serialize access") { // Babelfish has no number for it
		return repeat
	}
	return undone
}
