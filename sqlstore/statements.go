package sqlstore

import (
	"cmp"
	"fmt"
	"strings"
)

// statements are the texts for one table. Each is one statement, or one batch that the server
// runs to its end, so a client that freezes leaves no row locked. A write that depends on the
// time locks the row first and reads the database's clock afterwards.
//
// The arguments are always in this order: name, owner, token, then ttl and length, or data and
// the token that wrote it. A *row* is owner, token, ttl, expires, now. A write returns the
// row's token if it changed the row, except on MySQL. A *lookup* is a query for Store.lookup.
type statements struct {
	schema string // creates the table unless it exists
	probe  string // selects every column and no row; fails if something is missing

	read string // name: owner, token, ttl, expires and the clock in microseconds, words.readOnly; without a row, NULLs or nothing
	get  string // name: a lookup of a row, its data_token and data
	list string // Dialect.prefix: a lookup of a row, its data_token and data, for each that is held or has data

	first   string // name, owner, the smallest token allowed, ttl, length: inserts a granted row
	acquire string // name, owner, the token last seen, ttl, length
	renew   string // name, owner, token, ttl, length
	release string // name, owner, token
	put     string // name, owner, token, data, its data_token
	shorten string // name, owner, token: corrects an expiry after the clock was set back
	check   string // name: a row, locked until the transaction ends, or nothing
}

// words are what differs between the databases' languages. The statements below
// have them in braces.
type words struct {
	// Types of columns. Names and owners are compared byte by byte.
	text, integer, bytes string
	long                 string // a text of any length, compared with nothing
	// create begins the definition of a table that may be there, options end it.
	create, options string

	// clock and micro are the database's time in milliseconds and microseconds since 1970, UTC.
	clock, micro string
	// lock precedes an update: it locks the row of {name} with {strength} and then reads the
	// clock, as now. It is empty where an update that waited for a row reads the clock afterwards.
	// from joins its result to the update.
	lock, now, from string
	// begin, output and end make a write return the column {result} of the row that it changed.
	begin, output, end string

	nobody string // the empty string
	once   string // ends an insert that does nothing when the name is there
	within string // whether a name has the prefix of Dialect.prefix
	check  string // statements.check
	// read and first replace readText and firstText, unless they are empty.
	read, first string
	server      string // selects the version, the isolation level, and 1 if the session is read-only

	// readOnly is true on a server that accepts no writes, and whose data may therefore be stale.
	readOnly string
	// abandon, unless it is empty, makes a pool below database/sql close the connection.
	abandon string
}

// What is granted is at least as long as the ttl, and a longer time that was granted
// before stays (G3). But no more of it than its own length: when the clock was set
// back, the old expiry is later than anybody was promised.
//
// MySQL assigns one column after the other, and others all at once. The values are
// the same, since a ttl that is replaced is no longer than the new one, or its time
// is up sooner.
const (
	longest = `{now} + ttl + ttl / 1000 + 2 + {step}` // at least length in record.go
	lasts   = `
  ttl     = CASE WHEN ttl > {ttl} AND expires > {now} + {length} THEN ttl ELSE {ttl} END,
  expires = CASE
    WHEN ttl <= {ttl} OR expires <= {now} + {length} THEN {now} + {length}
    WHEN expires > ` + longest + ` THEN ` + longest + `
    ELSE expires END,
  updated = {now}`
)

// A token is the time of the grant in microseconds, or one more than the last token
// of the name, whichever is larger. So tokens rise (G2) whatever the clock does while
// the record is there, and past a record that is gone, or a copy of the database that
// lacks the last grants, unless the clock was set back by more than the time since.
// No counter is shared by names, so that grants of different names never meet.
//
// A record whose token is not the one last seen has had another grant since: that
// this statement arrives late then changes nothing.
const acquireText = `{begin}{lock}UPDATE {leases} SET
  token   = CASE
    WHEN owner = {owner} AND expires > {now} THEN token
    WHEN token < {now} * 1000 THEN {now} * 1000
    ELSE token + 1 END,` + lasts + `,
  owner   = {owner}
{output}{from}WHERE name = {name} AND token = {token} AND (owner = {nobody} OR owner = {owner} OR expires <= {now}){end}`

// Conditions of what an owner may do with its grant.
const (
	granted = `
{output}{from}WHERE name = {name} AND owner = {owner} AND token = {token}`
	live = granted + ` AND expires > {now}`
)

const (
	renewText   = `{begin}{lock}UPDATE {leases} SET` + lasts + live + `{end}`
	putText     = `{begin}{lock}UPDATE {leases} SET data = {data}, data_token = {by}, updated = {now}` + live + `{end}`
	releaseText = `{begin}{lock}UPDATE {leases} SET owner = {nobody}, ttl = 0, expires = 0, updated = {now}` + granted + `{end}`
	shortenText = `{begin}{lock}UPDATE {leases} SET expires = ` + longest + granted + ` AND expires > ` + longest + `{end}`
)

// firstText grants a name that has no row; see call.see for its condition.
const firstText = `{begin}INSERT INTO {leases} (name, owner, token, ttl, expires, data_token, updated)
{output}SELECT {name}, {owner}, {micro}, {ttl}, {clock} + {length}, 0, {clock}
FROM ` + oneRow + ` WHERE {micro} >= {token}{once}{end}`

const (
	oneRow    = `(SELECT 1 AS n) AS one`
	row       = `owner, token, ttl, expires, {clock}`
	probeText = `SELECT COUNT(*) FROM {leases} WHERE 1 = 0
  AND (name = owner OR token + ttl + expires + data_token + updated > 0 OR data IS NULL)`
	readText = `SELECT owner, token, ttl, expires, {micro}, {readOnly}
FROM ` + oneRow + ` LEFT JOIN {leases} ON name = {name}`
	getText    = lookupSelect + row + `, data_token, data` + lookupWhere + `name = {name}`
	listText   = lookupSelect + row + `, data_token, data` + lookupWhere + `{within} AND (data_token > 0 OR expires > {clock})`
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

// statements returns the texts for a table.
func (d Dialect) statements(table string) statements {
	w, text := d.words, func(s, strength string) string { return d.text(s, table, "{strength}", strength, "{result}", "token") }
	const owner, others = "UPDATE", "NO KEY UPDATE" // FOR UPDATE alone waits for a check
	read, first := cmp.Or(w.read, readText), cmp.Or(w.first, firstText)
	return statements{
		schema: text(schemaText, ""), probe: text(probeText, ""),
		read: text(read, ""), get: text(getText, ""), list: text(listText, ""),
		first: text(first, ""), acquire: text(acquireText, owner), renew: text(renewText, others),
		release: text(releaseText, others), put: text(putText, others), shorten: text(shortenText, others),
		check: text(w.check, ""),
	}
}

// text fills in the words of the database in s, the name of the table and more pairs.
func (d Dialect) text(s, table string, pairs ...string) string {
	w := d.words
	column := func(kind string) string { return fmt.Sprintf("%-*s", len(w.text), kind) }
	s = strings.NewReplacer(
		"{text}", w.text, "{long}", column(w.long), "{integer}", column(w.integer), "{bytes}", column(w.bytes), "{create}", w.create, "{options}", w.options,
		"{lock}", w.lock, "{now}", w.now, "{from}", w.from, "{begin}", w.begin, "{output}", w.output, "{end}", w.end,
		"{micro}", w.micro, "{step}", fmt.Sprint(MaxClockStep.Milliseconds()),
		"{nobody}", w.nobody, "{once}", w.once, "{within}", w.within, "{readOnly}", w.readOnly,
	).Replace(s)
	s = strings.NewReplacer(d.parameters(append(pairs, "{clock}", w.clock, "{leases}", table)...)...).Replace(s)
	return strings.TrimSpace(s)
}

// parameters adds to pairs those of the arguments with what stands for them.
func (d Dialect) parameters(pairs ...string) []string {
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

// numbered is Dialect.parameter where a parameter needs no type.
func numbered(prefix string) func(int, string) string {
	return func(position int, _ string) string { return fmt.Sprint(prefix, position) }
}
