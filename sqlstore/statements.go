package sqlstore

import (
	"fmt"
	"strings"
)

// statements are the texts for one table. Each is one statement, or one batch that
// the server runs to its end by itself, so that a client that freezes in between
// leaves no row locked. Those that judge a time lock the row first and read the
// database's clock after that (case 23).
//
// The arguments are always in this order: name, owner, token, then ttl and length,
// or data and the token that wrote it. A *row* is owner, token, ttl, expires, now.
// What changes a record returns its token, or nothing when it changed nothing.
type statements struct {
	schema string // creates the table unless it is there
	probe  string // reads every column of no lease; an error means that something is missing

	read string // name: a row, or nothing
	get  string // name: a row, its data_token and data, or nothing
	list string // Dialect.prefix: name, a row, its data_token and data, for each that is held or has data

	create  string // name: makes a free record if there is none
	acquire string // name, owner, the token last seen, ttl, length
	renew   string // name, owner, token, ttl, length
	release string // name, owner, token
	put     string // name, owner, token, data, its data_token
	shorten string // name, owner, token: ends a lease in time whose expiry a clock set back made late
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

	// clock is the database's time in milliseconds since 1970, UTC.
	clock string
	// lock comes before a change: it locks the record of {name} by itself, with
	// {strength}, and reads the clock after that, as now. Empty where a statement
	// that waited for a row reads the clock afterwards.
	lock, now string
	// from is between the values and the condition of a change, end is after it:
	// both let it return the token. Where nothing can be returned, told is a function
	// that keeps the token for the driver.
	from, end, told string

	nobody string // the empty string
	once   string // ends an insert that does nothing when the name is there
	within string // whether a name has the prefix of Dialect.prefix
	check  string // statements.check
	server string // asks for the version and the level of isolation
}

// What is granted is at least as long as the ttl, and a longer time that was granted
// before stays (G3). But no more of it than its own length: when the clock was set
// back, the old expiry is later than anybody was promised.
//
// MySQL assigns one column after the other, and others all at once. The values are
// the same, since a ttl that is replaced is no longer than the new one, or its time
// is up sooner.
const (
	longest = `{now} + ttl + ttl / 1000 + 2` // as length in record.go; a ttl has its drift added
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
const acquireText = `{lock}UPDATE {leases} SET
  token   = {told}(CASE
    WHEN owner = {owner} AND expires > {now} THEN token
    WHEN token < {now} * 1000 THEN {now} * 1000
    ELSE token + 1 END),` + lasts + `,
  owner   = {owner}
{from}WHERE name = {name} AND token = {token} AND (owner = {nobody} OR owner = {owner} OR expires <= {now}){end}`

// Conditions of what an owner may do with its grant.
const (
	granted = `
{from}WHERE name = {name} AND owner = {owner} AND token = {token}`
	live = granted + ` AND expires > {now}`
)

const (
	renewText   = `{lock}UPDATE {leases} SET token = {told}(token),` + lasts + live + `{end}`
	putText     = `{lock}UPDATE {leases} SET token = {told}(token), data = {data}, data_token = {by}, updated = {now}` + live + `{end}`
	releaseText = `{lock}UPDATE {leases} SET token = {told}(token), owner = {nobody}, ttl = 0, expires = 0, updated = {now}` + granted + `{end}`
	shortenText = `{lock}UPDATE {leases} SET token = {told}(token), expires = ` + longest + granted + ` AND expires > ` + longest + `{end}`
	createText  = `INSERT INTO {leases} (name, owner, token, ttl, expires, data_token, updated)
VALUES ({name}, {nobody}, 0, 0, 0, 0, {clock}){once}`
)

const (
	row       = `owner, token, ttl, expires, {clock}`
	probeText = `SELECT COUNT(*) FROM {leases} WHERE 1 = 0
  AND (name = owner OR token + ttl + expires + data_token + updated > 0 OR data IS NULL)`
	readText = `SELECT ` + row + ` FROM {leases} WHERE name = {name}`
	getText  = `SELECT ` + row + `, data_token, data FROM {leases} WHERE name = {name}`
	listText = `SELECT name, ` + row + `, data_token, data FROM {leases}
WHERE {within} AND (data_token > 0 OR expires > {clock})
ORDER BY name`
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
	w, text := d.words, func(s, strength string) string { return d.text(s, table, "{strength}", strength) }
	const owner, others = "UPDATE", "NO KEY UPDATE" // FOR UPDATE alone waits for a check
	return statements{
		schema: text(schemaText, ""), probe: text(probeText, ""),
		read: text(readText, ""), get: text(getText, ""), list: text(listText, ""),
		create: text(createText, ""), acquire: text(acquireText, owner), renew: text(renewText, others),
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
		"{lock}", w.lock, "{now}", w.now, "{from}", w.from, "{end}", w.end, "{told}", w.told,
		"{nobody}", w.nobody, "{once}", w.once, "{within}", w.within,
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
