package sqlstore

import (
	"errors"
	"fmt"
	"strings"
)

// Postgres is the dialect of PostgreSQL 12 and later, and of compatible databases with the same row
// locking. The database's encoding must be UTF8. It is tested with github.com/jackc/pgx/v5;
// github.com/lib/pq also works.
//
// A transaction that called [Store.Check] blocks grants to other owners, but not the holder's
// renewals.
var Postgres = Dialect{
	name:  "postgres",
	quote: func(s string) string { return `"` + s + `"` },
	fragments: fragments{
		text: `text COLLATE "C"`, integer: "bigint", bytes: "bytea", long: "text",
		// The free half of every page lets a row be updated in place (HOT): no index
		// covers a column that changes.
		create: "CREATE TABLE IF NOT EXISTS {leases}", options: " WITH (fillfactor = 50)",
		clock: postgresClock, lock: postgresLock, now: `"the time".now`, from: "FROM \"the time\"\n", end: "\nRETURNING {result}",
		micro: "floor(extract(epoch FROM clock_timestamp()) * 1000000)::bigint",
		empty: "''", onConflict: " ON CONFLICT (name) DO NOTHING",
		hasPrefix: "name >= $1::text AND name < $2::text",
		server:    "SELECT version(), current_setting('transaction_isolation'), current_setting('transaction_read_only')::boolean",
		readOnly:  postgresReadOnly,
		// Closing a connection of stdlib.OpenDBFromPool only returns it to pgxpool. That pool closes
		// a connection that is in a transaction, and PgBouncer does the same with its own.
		abandon: "BEGIN",
		check: `SELECT ` + recordColumns + ` FROM (
  SELECT owner, token, ttl, expires FROM {leases} WHERE name = {name} FOR KEY SHARE
) AS l`,
	},
	parameter:        func(position int, kind string) string { return fmt.Sprintf("$%d::%s", position, kind) },
	classify:         classifyPostgres,
	prefixArgs:       prefixRange,
	notifyingRelease: postgresNotifyingRelease,
	triggers: func(_, _, quoted string) string {
		return "SELECT tgname::text FROM pg_trigger WHERE tgrelid = to_regclass('" + quoted + "') AND NOT tgisinternal AND tgenabled <> 'D'"
	},
	keys: func(_, _, quoted string) string {
		return `SELECT EXISTS (
  SELECT FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
  WHERE indrelid = c.oid AND indisunique AND indisvalid AND indnkeyatts = 1 AND indpred IS NULL AND attname = 'name'
), EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary), true
FROM pg_class AS c WHERE c.oid = to_regclass('` + quoted + `') AND relkind IN ('r', 'p')`
	},
	// The server skips a schema without USAGE as if it were not in the path, and so does
	// current_schemas. Only the setting itself names it.
	otherSchemas: func(table, quoted string) string {
		return `SELECT nspname::text FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
WHERE relname = '` + table + `' AND relkind IN ('r', 'p', 'v', 'f')
  AND (NOT has_schema_privilege(n.oid, 'USAGE') OR c.oid <> to_regclass('` + quoted + `'))
  AND nspname::text IN (
    SELECT replace(CASE WHEN p LIKE '%"%' THEN btrim(btrim(p), '"') ELSE lower(btrim(p)) END, '$user', current_user::text)
    FROM unnest(string_to_array(current_setting('search_path'), ',')) AS p)`
	},
	isNoTable: func(err error) bool {
		var state interface{ SQLState() string }
		return errors.As(err, &state) && state.SQLState() == "42P01"
	},
}

// A demoted server is a standby, or has default_transaction_read_only set for the server or the
// database. A session that is read-only by its role or its own choice, as for monitoring, still sees
// current data on the primary. The subquery runs only in a read-only session. It uses the function
// behind pg_settings, because a role may be denied the catalog.
const postgresReadOnly = `(current_setting('transaction_read_only')::boolean AND (pg_is_in_recovery() OR NOT EXISTS (
  SELECT FROM pg_show_all_settings() AS s
  WHERE s.name = 'default_transaction_read_only' AND s.source IN ('user', 'database user', 'client', 'session'))))`

// The notification is sent when the statement commits, and only if it has
// released something.
const postgresNotifyingRelease = `
WITH r AS (
{release}
), n AS MATERIALIZED (SELECT pg_notify('{channel}', $1::text) FROM r)
SELECT r.token FROM r, n`

// clock_timestamp() returns the time of its own evaluation. now() would return the start of the transaction, and
// statement_timestamp() a time before the row was locked.
const postgresClock = `floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint`

// If an update waits for a row that was locked but not changed, it uses the values computed before the wait. So each
// statement locks the row in one step and reads the clock in the next. FOR UPDATE waits for the FOR KEY SHARE lock of
// Store.Check, and FOR NO KEY UPDATE does not. The steps' names contain a space, so they cannot collide with a lease
// table.
const postgresLock = `WITH "the row" AS MATERIALIZED (
  SELECT name FROM {leases} WHERE name = {name} FOR {strength}
), "the time" AS MATERIALIZED (
  SELECT {clock} AS now FROM "the row"
)
`

// classifyPostgres classifies an error by its SQLSTATE, which both pgx and lib/pq report.
func classifyPostgres(err error) errorClass {
	var state interface{ SQLState() string }
	if !errors.As(err, &state) {
		return classUnknown
	}
	switch code := state.SQLState(); {
	case code == "40001", code == "40P01", code == "55P03": // serialization failure, deadlock, lock not available
		return classRetryable
	case code == "25006":
		return classReadOnly
	case code == "23505", code == "42P07", code == "42710": // unique violation, duplicate table or object
		return classDuplicate
	case code == "40003", strings.HasPrefix(code, "08"), strings.HasPrefix(code, "57P"), // connection, shutdown
		strings.HasPrefix(code, "58"), strings.HasPrefix(code, "XX"), code == "": // system, internal
		return classUnknown
	}
	return classNotExecuted
}

// explainPooler adds the remedy to the errors that named prepared statements get behind a
// transaction pooler, where each transaction may run on another server connection.
func explainPooler(err error) error {
	var state interface{ SQLState() string }
	if errors.As(err, &state) && (state.SQLState() == "42P05" || state.SQLState() == "26000") {
		return fmt.Errorf("%w; behind a transaction pooler, add default_query_exec_mode=exec (pgx) or binary_parameters=yes (lib/pq) to the DSN", err)
	}
	return err
}
