package sqlstore

import (
	"cmp"
	"fmt"
	"strings"
)

// statements holds the SQL for one lease table. Each field is one statement, or one batch that the server runs to its
// end, so a client that freezes leaves no row locked. A write that depends on the time locks the row first and reads
// the database's clock afterwards. The golden files contain the field names.
//
// The arguments are always in this order: name, owner, token, then ttl and length (see storedDuration), or data and the
// token that wrote it. A *row* is owner, token, ttl, expires, now. A write returns the row's token if it changed the
// row, except on MySQL. A *lookup* is a query for Store.lookup.
type statements struct {
	schema string // creates the table unless it exists
	probe  string // selects every column and no row; fails if something is missing

	read string // name: owner, token, ttl, expires, the clock in microseconds, fragments.readOnly; without a row, NULLs or nothing
	get  string // name: a lookup of a row, its data_token and data
	list string // Dialect.prefixArgs: like get, for each lease that is held or has data

	first   string // name, owner, the smallest token allowed, ttl, length: inserts a granted row
	acquire string // name, owner, the token last seen, ttl, length
	renew   string // name, owner, token, ttl, length
	release string // name, owner, token
	put     string // name, owner, token, data, its data_token
	shorten string // name, owner, token: corrects an expiry after the clock was set back
	check   string // name: a row, locked until the transaction ends, or nothing
}

// fragments holds the pieces of SQL that differ between databases. The templates below refer to them in braces.
type fragments struct {
	// Types of columns. Names and owners are compared byte by byte.
	text, integer, bytes string
	long                 string // text of any length that is never compared
	// create begins the definition of a table that may already exist, and options ends it.
	create, options string

	// clock and micro are the database's time in milliseconds and microseconds since 1970, UTC.
	clock, micro string
	// lock precedes an update: it locks the row of {name} with {strength} and then reads the
	// clock, as now. It is empty where an update that waited for a row reads the clock afterwards.
	// from joins its result to the update.
	lock, now, from string
	// begin, output and end make a write return the column {result} of the row that it changed.
	begin, output, end string

	empty      string // the empty string
	onConflict string // makes an insert do nothing if the name exists; empty if unsupported
	hasPrefix  string // tests a name against the arguments from Dialect.prefixArgs
	check      string // statements.check
	// read and first replace readText and firstText, unless they are empty.
	read, first string
	server      string // selects the version, the isolation level, and 1 if the session is read-only

	// readOnly is true on a server that accepts no writes, and whose data may therefore be stale.
	readOnly string
	// abandon, unless it is empty, makes a pool below database/sql close the connection.
	abandon string
}

// A grant lasts at least the requested TTL, and a longer time that was granted earlier is kept (G3). That earlier
// expiry is capped at its own length, because after the clock was set back it is later than any holder was promised.
//
// MySQL assigns columns one after another, and the other databases all at once. The results are the same, because a TTL
// is replaced only if it is no longer than the new one or expires sooner.
const (
	maxExpiry = `{now} + ttl + ttl / 1000 + 2 + {step}` // at least storedDuration
	setExpiry = `
  ttl     = CASE WHEN ttl > {ttl} AND expires > {now} + {length} THEN ttl ELSE {ttl} END,
  expires = CASE
    WHEN ttl <= {ttl} OR expires <= {now} + {length} THEN {now} + {length}
    WHEN expires > ` + maxExpiry + ` THEN ` + maxExpiry + `
    ELSE expires END,
  updated = {now}`
)

// A token is the time of the grant in microseconds, or the name's last token plus one, whichever is larger. While the
// row exists, tokens therefore increase whatever the clock does (G2). They also increase after the row was deleted or
// the database lost its last grants, unless the clock was set back by more than the time since. Names share no counter,
// so grants of different names never contend.
//
// If the row's token differs from the one last seen, the name has been granted again since, and a late execution of
// this statement changes nothing.
const acquireText = `{begin}{lock}UPDATE {leases} SET
  token   = CASE
    WHEN owner = {owner} AND expires > {now} THEN token
    WHEN token < {now} * 1000 THEN {now} * 1000
    ELSE token + 1 END,` + setExpiry + `,
  owner   = {owner}
{output}{from}WHERE name = {name} AND token = {token} AND (owner = {empty} OR owner = {owner} OR expires <= {now}){end}`

// The conditions for an owner's writes to its grant.
const (
	whereGrant = `
{output}{from}WHERE name = {name} AND owner = {owner} AND token = {token}`
	whereLiveGrant = whereGrant + ` AND expires > {now}`
)

const (
	renewText   = `{begin}{lock}UPDATE {leases} SET` + setExpiry + whereLiveGrant + `{end}`
	putText     = `{begin}{lock}UPDATE {leases} SET data = {data}, data_token = {by}, updated = {now}` + whereLiveGrant + `{end}`
	releaseText = `{begin}{lock}UPDATE {leases} SET owner = {empty}, ttl = 0, expires = 0, updated = {now}` + whereGrant + `{end}`
	shortenText = `{begin}{lock}UPDATE {leases} SET expires = ` + maxExpiry + whereGrant + ` AND expires > ` + maxExpiry + `{end}`
)

// firstText grants a name that has no row; see call.readPrecondition for its condition.
const firstText = `{begin}INSERT INTO {leases} (name, owner, token, ttl, expires, data_token, updated)
{output}SELECT {name}, {owner}, {micro}, {ttl}, {clock} + {length}, 0, {clock}
FROM ` + oneRow + ` WHERE {micro} >= {token}{onConflict}{end}`

const (
	oneRow        = `(SELECT 1 AS n) AS one`
	recordColumns = `owner, token, ttl, expires, {clock}`
	probeText     = `SELECT COUNT(*) FROM {leases} WHERE 1 = 0
  AND (name = owner OR token + ttl + expires + data_token + updated > 0 OR data IS NULL)`
	readText = `SELECT owner, token, ttl, expires, {micro}, {readOnly}
FROM ` + oneRow + ` LEFT JOIN {leases} ON name = {name}`
	getText    = lookupSelect + recordColumns + `, data_token, data` + lookupWhere + `name = {name}`
	listText   = lookupSelect + recordColumns + `, data_token, data` + lookupWhere + `{hasPrefix} AND (data_token > 0 OR expires > {clock})`
	schemaText = `{create} (
  name       {text} NOT NULL PRIMARY KEY, -- compared byte by byte
  owner      {text} NOT NULL,             -- empty when released
  token      {integer} NOT NULL,             -- of the last grant; stays after release
  ttl        {integer} NOT NULL,             -- asked for, in milliseconds
  expires    {integer} NOT NULL,             -- UTC milliseconds, by the database's clock
  data_token {integer} NOT NULL,             -- the token that wrote data; 0 when there is none
  data       {bytes} NULL,                 -- kept by Put
  updated    {integer} NOT NULL              -- UTC milliseconds of the last change
){options}`
)

// statements returns the SQL for a table.
func (d Dialect) statements(table string) statements {
	f, text := d.fragments, func(s, strength string) string {
		return d.expand(s, table, "{strength}", strength, "{result}", "token")
	}
	const grantLock, holderLock = "UPDATE", "NO KEY UPDATE" // only FOR UPDATE waits for Store.Check
	read, first := cmp.Or(f.read, readText), cmp.Or(f.first, firstText)
	return statements{
		schema: text(schemaText, ""), probe: text(probeText, ""),
		read: text(read, ""), get: text(getText, ""), list: text(listText, ""),
		first: text(first, ""), acquire: text(acquireText, grantLock), renew: text(renewText, holderLock),
		release: text(releaseText, holderLock), put: text(putText, holderLock), shorten: text(shortenText, holderLock),
		check: text(f.check, ""),
	}
}

// expand fills the template s with the dialect's fragments, the table name and further placeholder-value pairs.
func (d Dialect) expand(s, table string, pairs ...string) string {
	f := d.fragments
	column := func(kind string) string { return fmt.Sprintf("%-*s", len(f.text), kind) }
	s = strings.NewReplacer(
		"{text}", f.text, "{long}", column(f.long), "{integer}", column(f.integer), "{bytes}", column(f.bytes), "{create}", f.create, "{options}", f.options,
		"{lock}", f.lock, "{now}", f.now, "{from}", f.from, "{begin}", f.begin, "{output}", f.output, "{end}", f.end,
		"{micro}", f.micro, "{step}", fmt.Sprint(MaxClockStep.Milliseconds()),
		"{empty}", f.empty, "{onConflict}", f.onConflict, "{hasPrefix}", f.hasPrefix, "{readOnly}", f.readOnly,
	).Replace(s)
	s = strings.NewReplacer(d.appendParameters(append(pairs, "{clock}", f.clock, "{leases}", table)...)...).Replace(s)
	return strings.TrimSpace(s)
}

// appendParameters appends the placeholder of each argument and its replacement to pairs.
func (d Dialect) appendParameters(pairs ...string) []string {
	for _, p := range []struct {
		name     string
		position int
		kind     string
	}{
		{"name", 1, "text"}, {"owner", 2, "text"}, {"token", 3, "bigint"},
		{"ttl", 4, "bigint"}, {"length", 5, "bigint"}, {"data", 4, "bytea"}, {"by", 5, "bigint"},
		{"value", 2, "text"}, {"version", 3, "bigint"},
	} {
		pairs = append(pairs, "{"+p.name+"}", d.parameter(p.position, p.kind))
	}
	return pairs
}

// numberedParameter returns a Dialect.parameter for databases whose parameters need no type.
func numberedParameter(prefix string) func(int, string) string {
	return func(position int, _ string) string { return fmt.Sprint(prefix, position) }
}
