package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// batchStatements holds the batch forms of some statements, which only PostgreSQL has. Each argument is an array with an element
// for each lease; see batchArgs. A write returns the name and token of each row that it changed, and the token 0 for a row that
// it skipped because of a lock.
type batchStatements struct {
	read                                      string // selects the name, the columns of statements.read, data_token and data
	first, acquire, renew, release, put, swap string
}

// The lateral subqueries make PostgreSQL look up each name in the index, whatever it estimates.
const (
	batchReadSQL = `SELECT w_name, owner, token, ttl, expires, {micro}, {readOnly}, data_token, data
FROM unnest($1::text[]) AS w(w_name) LEFT JOIN LATERAL (SELECT * FROM {leases} WHERE name = w_name LIMIT 2) AS l ON true`

	// batchUpdateSQL reads the clock for each row after it has locked it.
	batchUpdateSQL = `WITH "the calls" AS MATERIALIZED (
  SELECT * FROM {calls}
), "the rows" AS MATERIALIZED (
  SELECT w.*, {clock} AS w_now FROM "the calls" AS w, LATERAL (SELECT FROM {leases} WHERE name = w_name FOR {strength} SKIP LOCKED) AS l
), "the changes" AS (
{update}
)
SELECT name, token FROM "the changes"{notify}
UNION ALL
SELECT w_name, 0 FROM "the calls"
WHERE w_name NOT IN (SELECT w_name FROM "the rows") AND (SELECT true FROM {leases} WHERE name = w_name LIMIT 1)`

	// An insert cannot skip a name that an open transaction has inserted, so it gives up soon. All replicas insert in the same
	// order, which avoids deadlocks.
	batchFirstSQL = `INSERT INTO {leases} (name, owner, token, ttl, expires, data_token, updated)
SELECT {name}, {owner}, {micro}, {ttl}, {clock} + {length}, 0, {clock}
FROM {calls}
WHERE {micro} >= {token} AND (SELECT set_config('lock_timeout', '250ms', true)) IS NOT NULL{onConflict}{end}`

	batchGrantCalls   = `unnest($1::text[], $2::text[], $3::bigint[], $4::bigint[], $5::bigint[]) AS w(w_name, w_owner, w_token, w_ttl, w_length)`
	batchReleaseCalls = `unnest($1::text[], $2::text[], $3::bigint[]) AS w(w_name, w_owner, w_token)`
	batchPutCalls     = `unnest($1::text[], $2::text[], $3::bigint[], $4::int[], $5::int[], $6::bigint[]) AS w(w_name, w_owner, w_token, w_start, w_size, w_by)`
	batchSwapCalls    = `unnest($1::text[], $2::bigint[], $3::bigint[], $4::int[], $5::int[], $6::bigint[]) AS w(w_name, w_deadline, w_token, w_start, w_size, w_by)`
)

// newBatchStatements builds the updates from the templates of the single statements, so that both have the same conditions.
// channel is that of Config.Listen, or "".
func newBatchStatements(table, channel string) batchStatements {
	d := Postgres
	d.fragments.lock, d.fragments.now, d.fragments.from = "", "w_now", "FROM \"the rows\"\n"
	text := func(s string, pairs ...string) string {
		for _, argument := range []string{"name", "owner", "token", "ttl", "length", "by", "deadline"} {
			pairs = append(pairs, "{"+argument+"}", "w_"+argument)
		}
		return d.expandTemplate(s, table, append(pairs, "{data}", "substring($7::bytea FROM w_start FOR w_size)", "{result}", "name, token")...)
	}
	update := func(s, calls, strength, notify string) string {
		return text(strings.Replace(batchUpdateSQL, "{update}", s, 1), "{calls}", calls, "{strength}", strength, "{notify}", notify)
	}
	notify := ""
	if channel != "" {
		notify = ", LATERAL pg_notify('" + channel + "', name) AS n"
	}
	return batchStatements{
		read:    text(batchReadSQL),
		first:   text(batchFirstSQL, "{calls}", batchGrantCalls),
		acquire: update(acquireSQL, batchGrantCalls, grantLock, ""),
		renew:   update(renewSQL, batchGrantCalls, holderLock, ""),
		release: update(releaseSQL, batchReleaseCalls, holderLock, notify),
		put:     update(putSQL, batchPutCalls, holderLock, ""),
		swap:    update(strings.Replace(swapSQL, "{output}", "{from}", 1), batchSwapCalls, holderLock, ""),
	}
}

// newBatcher returns the batcher of s, which has no kinds unless s uses PostgreSQL.
func newBatcher(s *Store) *batcher {
	b := &batcher{store: s, singles: make(chan struct{}, maxSingles), slow: make(chan struct{}, maxSlowBatches)}
	if s.dialect.name != Postgres.name {
		return b
	}
	channel := ""
	if s.config.Listen != nil {
		channel = s.listener.channel
	}
	batch, single := newBatchStatements(s.table.quoted, channel), s.statements
	b.read = &batchKind{effect: effectNone, execute: func(ctx context.Context, requests map[string]*batchRequest) error {
		return s.readBatch(ctx, batch.read, requests)
	}}
	b.kinds, b.writes = []*batchKind{b.read}, map[string]*batchKind{}
	for _, texts := range [][2]string{
		{single.first, batch.first}, {single.acquire, batch.acquire}, {single.renew, batch.renew},
		{single.swap, batch.swap}, {single.put, batch.put}, {single.release, batch.release},
	} {
		kind := &batchKind{effect: effectWrite, execute: func(ctx context.Context, requests map[string]*batchRequest) error {
			return s.writeBatch(ctx, texts[1], requests)
		}}
		kind.byHolder = texts[0] == single.put || texts[0] == single.release
		b.kinds, b.writes[texts[0]] = append(b.kinds, kind), kind
	}
	return b
}

// readBatch sets the row and the database's time in each request.
func (s *Store) readBatch(ctx context.Context, text string, requests map[string]*batchRequest) error {
	answered := 0
	err := s.queryRows(ctx, text, batchArgs(requests), func(scan func(to ...any) error) error {
		var name string
		var owner sql.NullString
		var token, ttl, expires, dataToken sql.NullInt64
		var micro int64
		var readOnly bool
		var data []byte
		if err := scan(&name, &owner, &token, &ttl, &expires, &micro, &readOnly, &dataToken, &data); err != nil {
			return err
		}
		r := requests[name]
		switch {
		case readOnly:
			return ErrReadOnly
		case r == nil:
			return fmt.Errorf("the database returned the name %q, which was not requested", name)
		case r.row != nil:
			return errSeveralRows
		case token.Valid:
			r.row = &leaseRowWithData{leaseRow{owner.String, token.Int64, ttl.Int64, expires.Int64, micro / 1000}, dataToken.Int64, data}
		}
		r.dbMicro = micro
		answered++
		return nil
	})
	if err == nil && answered != len(requests) {
		return fmt.Errorf("the database returned %d rows for %d names", answered, len(requests))
	}
	return err
}

// writeBatch sets the token of each request whose row has changed, and marks those whose row is locked.
func (s *Store) writeBatch(ctx context.Context, text string, requests map[string]*batchRequest) error {
	return s.withSession(ctx, writeAccess, func(in session) error {
		return s.query(ctx, in, text, batchArgs(requests), func(scan func(to ...any) error) error {
			var name string
			var token int64
			if err := scan(&name, &token); err != nil {
				return err
			}
			r := requests[name]
			if r == nil {
				return fmt.Errorf("the database returned the name %q, which was not requested", name)
			}
			r.token, r.locked = token, token == 0
			return nil
		})
	})
}

var arrayElementEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// batchArgs turns each argument of the requests into an array, in the order of their names. The arrays are text, because drivers
// have no common type for them. Data would double in size that way. So the data of all requests forms a last argument, and two
// arrays with the start and the size of each part take its place.
func batchArgs(requests map[string]*batchRequest) []any {
	var arrays [7][]byte
	var data []byte
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		i := 0
		for _, arg := range requests[name].args {
			switch v := arg.(type) {
			case string:
				arrays[i] = append(append(append(arrays[i], `,"`...), arrayElementEscaper.Replace(v)...), '"')
			case int64:
				arrays[i] = strconv.AppendInt(append(arrays[i], ','), v, 10)
			case []byte:
				arrays[i] = strconv.AppendInt(append(arrays[i], ','), int64(len(data)+1), 10)
				i++
				arrays[i] = strconv.AppendInt(append(arrays[i], ','), int64(len(v)), 10)
				if data == nil { // and never nil afterwards, which would be NULL
					data = make([]byte, 0, min(len(v)*len(requests), maxBatchBytes))
				}
				data = append(data, v...)
			default:
				panic(fmt.Sprintf("sqlstore: a batch has an argument of type %T", v))
			}
			i++
		}
	}
	var args []any
	for _, array := range arrays {
		if array != nil {
			args = append(args, "{"+string(array[1:])+"}")
		}
	}
	if data != nil {
		args = append(args, data)
	}
	return args
}
