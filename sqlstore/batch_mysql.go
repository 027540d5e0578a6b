package sqlstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
)

// On MySQL and MariaDB, only releases share statements. A write returns no rows there, and a release needs no result.
const (
	// mysqlReleaseAllSQL skips locked rows as fragments.deleteOld does. The limit keeps MySQL from merging the subquery.
	// Without the hints, the server scans a table that has few other rows, and locks them until the commit.
	mysqlReleaseAllSQL = `/*M! SET STATEMENT innodb_lock_wait_timeout = 0, sql_safe_updates = 0 FOR */ UPDATE (
  SELECT name AS free_name FROM {leases} FORCE INDEX (PRIMARY) WHERE {grants}
  LIMIT {rows} FOR UPDATE /*M!100600 SKIP LOCKED */ /*!80001 SKIP LOCKED */
) AS ` + "`the rows`" + ` STRAIGHT_JOIN {leases} FORCE INDEX (PRIMARY) ON name = free_name
SET owner = {empty}, ttl = 0, expires = 0, updated = {now} WHERE TRUE{writable}`

	mysqlUnreleasedSQL = `SELECT name FROM {leases} WHERE {grants}`
)

// errOtherPrimaryKey fails a batch, so that each release makes its own statement. The hints would force a scan.
var errOtherPrimaryKey = errors.New("name is not the primary key of the table")

// addMySQLKind lets releases share statements.
func (b *batcher) addMySQLKind() {
	kind := &batchKind{effect: effectWrite, byHolder: true, execute: b.store.releaseInOneStatement}
	b.kinds, b.writes[b.store.statements.release] = append(b.kinds, kind), kind
}

// releaseInOneStatement releases the grants of the requests, and marks those whose row is locked.
func (s *Store) releaseInOneStatement(ctx context.Context, requests map[string]*batchRequest) error {
	var isKeyedByName bool
	primaryKey := mysqlWhereTable(s.table.schema, s.table.name) + " AND INDEX_NAME = 'PRIMARY'"
	if _, err := s.queryRow(ctx, "SELECT "+mysqlHasNameIndex(primaryKey), nil, &isKeyedByName); err != nil || !isKeyedByName {
		return cmp.Or(err, errOtherPrimaryKey)
	}
	var grants []string
	var args []any
	for _, r := range requests {
		grants = append(grants, fmt.Sprintf("(name = ?%d AND owner = ?%d AND token = ?%d)", len(args)+1, len(args)+2, len(args)+3))
		args = append(args, r.args...)
	}
	expand := func(template string) string {
		return s.dialect.expandTemplate(template, s.table.quoted, "{grants}", strings.Join(grants, " OR "), "{rows}", fmt.Sprint(maxBatchRows))
	}
	return s.withSession(ctx, leaseWriteAccess, func(in session) error {
		_, released, err := s.writeRowsIn(ctx, in, expand(mysqlReleaseAllSQL), args)
		if err != nil || released == int64(len(requests)) {
			return err
		}
		err = s.query(ctx, in, expand(mysqlUnreleasedSQL), args, func(scan func(to ...any) error) error {
			var name string
			err := scan(&name)
			if r := requests[name]; r != nil {
				r.locked = true
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%w: %w", errReadBack, err)
		}
		return nil
	})
}
