// Package sqlstore keeps leases in a table of an ordinary SQL database:
// PostgreSQL, SQL Server, SQLite, MariaDB or MySQL. It needs nothing that a service with a
// database does not have already.
//
//	store, err := sqlstore.Open(db, sqlstore.Postgres)
//	…
//	err = store.Migrate(ctx) // or run the text of store.Schema() yourself
//
// It uses database/sql alone and imports no driver.
//
// # What is promised
//
// One name has one row, so the database's own order of changes decides who has
// it. While the database keeps what it committed and its clock runs steadily,
// the store keeps G1 to G4: a name is granted to nobody else before the ttl has
// passed since the holder sent its last successful request, and the holder's own
// clock ends the grant before that. G2, G6 and G8 hold as in every store, G5 as
// far as the database is durable. Put judges the token in the statement that
// writes, and Check makes work in the same database strictly exclusive (G7).
//
// # What is not promised: Eventual
//
// The Guarantee is lease.Eventual. At most one owner per name once everybody has
// looked at the clock and at the database; before that, two may believe at once
// in exactly these situations:
//
//   - A holder freezes past its ttl between Grant.Check and the act that follows
//     (a stopped process, a paused virtual machine). The next one is granted the
//     name, and the first acts once more when it wakes, until it looks again.
//     This holds for every lease, also on an Exclusive store.
//   - The database's clock is set forward: all leases that are shorter than the
//     step end at once, while their holders go on for up to their ttl. Holders
//     count on clocks of their own, so no step of an application's clock does
//     this.
//   - The database fails over to a copy that lacks the last commits, or is
//     restored from a backup. A grant that was lost in this way is given again,
//     while its holder goes on for up to its ttl.
//
// In each of these the younger one has the larger token, so whatever compares
// tokens is safe (G7). A token is the time of its grant, or one more than the last:
// tokens of a name fall only if its row, or its last grant, is gone and the
// database's clock was set back as well.
//
// The tests of the module sqlstore/sqltest show each of these overlaps. If two
// holders at once would cost more than a Raft cluster does, use that instead,
// and let the job require lease.Exclusive, which refuses this store.
//
// # Time, locks and the table
//
// Every time is the database's, read after the row was locked. Each operation is one
// statement, or one batch that the server runs to its end by itself, so a process
// that freezes leaves no row locked; on MySQL that takes a session that commits by
// itself. AcquireAll is the exception: a transaction with one such statement for each
// name, whose rows stay locked until the connection of a frozen process ends.
//
// A row stays when its lease is released, since it carries the token; one that is
// free, and whose data nobody needs, may be deleted. docs/SQL.md has the details for
// each database.
package sqlstore
