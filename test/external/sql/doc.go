// Package sqltest holds the tests of sqlstore that need a database.
//
// SQLite runs in the test process, with a Go driver and with a C driver. The tests start private
// PostgreSQL, PgBouncer, MariaDB and MySQL servers in temporary directories from the installed
// programs. A test skips if its server is not installed, but fails if CI is set. MySQL is
// required in CI only where micromamba is available to install it.
//
// The SQL Server tests skip unless RAFTLEASE_SQLSERVER_DSN names a server, also in CI.
// RAFTLEASE_MYSQL_DSN replaces the private MySQL server. test/README.md has the commands.
package sqltest
