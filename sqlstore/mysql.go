package sqlstore

import (
	"errors"
	"strconv"
	"strings"
)

// MySQL is MariaDB 10.5 and MySQL 8.0, and later, with tables of InnoDB. Tested
// on MariaDB with github.com/go-sql-driver/mysql; on MySQL it is not tested.
//
// No setting of the session matters. Three of the server do: it is started without
// --sysdate-is-now, binlog_format is ROW or MIXED as by default, and of several
// servers that replicate each other all stores write to one.
var MySQL = Dialect{
	name:  "mysql",
	quote: func(s string) string { return "`" + s + "`" },
	words: words{
		// Bytes have no collation: neither case nor trailing spaces are ignored.
		text: "varbinary(255)", integer: "bigint", bytes: "mediumblob", long: "mediumblob",
		create: "CREATE TABLE IF NOT EXISTS {leases}", options: " ENGINE=InnoDB",
		clock: mysqlClock, now: mysqlClock,
		// An UPDATE returns no rows. It returns what LAST_INSERT_ID was given, and 0 if
		// that was not evaluated, since no row was changed; how many rows count as changed
		// is up to the driver's settings.
		told: "LAST_INSERT_ID",
		// A literal empty string may be NULL (sql_mode).
		nobody: "LEFT('-', 0)", within: "name LIKE ?1 ESCAPE '!'",
		// The level has another name in MariaDB, which alone reads the first comment.
		server: "SELECT VERSION(), /*M! @@tx_isolation */ /*!80000 @@transaction_isolation */",
		check:  "SELECT " + row + " FROM {leases} WHERE name = {name} FOR UPDATE",
	},
	parameter:  numbered("?"),
	judge:      judgeMySQL,
	prefix:     startsWith,
	unnumbered: true,
}

// UTC_TIMESTAMP and NOW are the time at which the statement began, before it
// waited for a lock. SYSDATE is read when it is evaluated, which is after the
// row was locked, but in the session's time zone, where an hour of autumn comes
// twice. So only its distance from NOW counts, and of that only what is not a
// whole number of quarters of an hour, by which zones shift: 86 850 s are a day
// and the 450 s that make the rest begin at -450 s. A wait of more than 450 s
// makes the clock slow, which never ends a lease early. A statement reads it several
// times: a step of it in between makes a grant longer or shorter, and no owner keep
// the token of another.
const mysqlClock = `((TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', UTC_TIMESTAMP(6))
    + MOD(TIMESTAMPDIFF(MICROSECOND, NOW(6), SYSDATE(6)) + 86850000000, 900000000) - 450000000) DIV 1000)`

// startsWith is Dialect.prefix as a pattern, which is never the empty string.
func startsWith(prefix string) []any {
	return []any{strings.NewReplacer(`!`, `!!`, `%`, `!%`, `_`, `!_`).Replace(prefix) + "%"}
}

// inOrder returns a statement and its arguments for a database whose parameters have
// no numbers: each "?1" becomes "?", and the arguments are repeated in the order in
// which they are used.
func inOrder(text string, args []any) (string, []any) {
	parts := strings.Split(text, "?")
	used := make([]any, 0, len(parts)-1)
	for i, part := range parts[1:] {
		used = append(used, args[part[0]-'1'])
		parts[i+1] = part[1:]
	}
	return strings.Join(parts, "?"), used
}

// judgeMySQL goes by the number of the error. go-sql-driver keeps it in a field
// that only an import could read, so the text of the message has to do.
func judgeMySQL(err error) verdict {
	number, state := mysqlError(err)
	switch number {
	case 0:
		return unclear
	case 1205, 1213, 1020: // lock wait time-out, dead-lock, changed since it was read
		return repeat
	case 1022, 1050, 1062: // duplicate key or table
		return exists
	case 1030, 1105, 1180, 1317, 1927: // engine, unknown, in a commit, interrupted, killed
		return unclear
	}
	if state == "40001" {
		return repeat
	}
	if strings.HasPrefix(state, "08") { // connection, shutdown
		return unclear
	}
	return undone
}

// mysqlError returns the number and the SQLSTATE of the server's error that err
// is or wraps, 0 when there is none. Its text is "Error 1213 (40001): …", or
// "Error 1040: …" when there is no state.
func mysqlError(err error) (number int, state string) {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		for _, e := range joined.Unwrap() {
			if number, state = mysqlError(e); number != 0 {
				return number, state
			}
		}
		return 0, ""
	}
	for ; err != nil; err = errors.Unwrap(err) {
		text, ok := strings.CutPrefix(err.Error(), "Error ")
		head, _, found := strings.Cut(text, ": ")
		if !ok || !found {
			continue
		}
		digits, state, _ := strings.Cut(head, " ")
		if number, err := strconv.Atoi(digits); err == nil {
			return number, strings.Trim(state, "()")
		}
	}
	return 0, ""
}
