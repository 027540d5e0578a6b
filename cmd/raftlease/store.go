package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"  // driver "pgx"
	_ "github.com/microsoft/go-mssqldb" // driver "sqlserver"
	_ "modernc.org/sqlite"              // driver "sqlite"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// storeForms are the forms of --store.
const storeForms = "sqlite:FILE, postgres://…, mysql://…, mariadb://… or sqlserver://…"

// store is where leases are kept: a cluster, or a table.
type store interface {
	lease.Store
	lease.Inspector
	lease.DataStore
	io.Closer
}

// table is a store on a SQL table that closes its connections.
type table struct {
	*sqlstore.Store
	db *sql.DB
}

// Close implements io.Closer.
func (t table) Close() error { return t.db.Close() }

// open returns the store that the flags name: the table at --store, or else the
// cluster at --addr.
func (c *cli) open() (store, error) {
	if c.variables["addr"] != "" && c.variables["store"] != "" { // a lease in one is none in the other
		return nil, usageError{errors.New("the variables RAFTLEASE_ADDR and RAFTLEASE_STORE are both set: unset one, or give --addr or --store")}
	}
	if c.store == "" {
		return c.connect()
	}
	return c.openTable()
}

func (c *cli) openTable() (table, error) {
	if err := c.checkTimeout(); err != nil {
		return table{}, err
	}
	if err := c.checkPassword("store", c.store); err != nil {
		return table{}, err
	}
	dialect, driver, dsn, err := database(c.store)
	if err != nil {
		return table{}, usageError{fmt.Errorf("--store: %w", err)}
	}
	db, err := sql.Open(driver, dsn)
	if err != nil {
		return table{}, usageError{fmt.Errorf("--store: %w", err)}
	}
	config := sqlstore.Config{Table: c.table, Limits: anyTTL, Timeout: c.timeout}
	if driver == "pgx" {
		config.Listen = listenPostgres(dsn)
	}
	s, err := config.Open(db, dialect)
	if err != nil {
		return table{}, errors.Join(err, db.Close())
	}
	return table{s, db}, nil
}

// listenPostgres listens for the notifications that a release sends.
func listenPostgres(dsn string) sqlstore.Listener {
	return func(ctx context.Context, channel string, notify func(string)) error {
		conn, err := pgx.Connect(ctx, dsn)
		if err != nil {
			return err
		}
		defer func() {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			_ = conn.Close(ending)
		}()
		if _, err := conn.Exec(ctx, "LISTEN "+pgx.Identifier{channel}.Sanitize()); err != nil {
			return err
		}
		notify("")
		for {
			n, err := conn.WaitForNotification(ctx)
			if err != nil {
				return err
			}
			notify(n.Payload)
		}
	}
}

// checkPassword refuses a password in the value of a flag.
func (c *cli) checkPassword(flag, value string) error {
	if c.variables[flag] != "" || !hasPassword(value) {
		return nil
	}
	return usageError{fmt.Errorf("--%s has a password, which all users of this machine see in the list of processes: "+
		"set the variable RAFTLEASE_%s instead", flag, strings.ToUpper(flag))}
}

// hasPassword reports whether the URL text has one.
func hasPassword(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false // which is told otherwise
	}
	_, has := u.User.Password()
	for name := range u.Query() { // which SQL Server reads in any case
		name = strings.ToLower(name)
		has = has || name == "pwd" || strings.Contains(name, "password")
	}
	return has
}

// database returns the dialect, driver and data source name for the URL text. Its
// errors do not show text, which may have a password.
func database(text string) (d sqlstore.Dialect, driver, dsn string, err error) {
	scheme, rest, ok := strings.Cut(text, ":")
	if !ok {
		return d, "", "", fmt.Errorf("want %s", storeForms)
	}
	if scheme == "sqlite" {
		if rest == "" {
			return d, "", "", errors.New("want a file, as in sqlite:leases.db")
		}
		// As docs/SQL.md advises.
		return sqlstore.SQLite, "sqlite", "file:" + (&url.URL{Path: rest}).EscapedPath() + "?_pragma=busy_timeout(5000)&_pragma=journal_mode(wal)", nil
	}
	u, err := url.Parse(text)
	if err != nil || strayPassword.MatchString(text) {
		return d, "", "", errors.New("not a URL such as postgres://user:password@host:5432/database: " +
			"in a password or a parameter write / as %2F, ? as %3F, # as %23, @ as %40, = as %3D, % as %25 and a space as %20")
	}
	switch scheme {
	case "postgres", "postgresql":
		return sqlstore.Postgres, "pgx", text, checkPostgres(text)
	case "sqlserver":
		return sqlstore.SQLServer, "sqlserver", text, nil
	case "mysql", "mariadb":
		dsn, err := mysqlDSN(u)
		return sqlstore.MySQL, "mysql", dsn, err
	}
	return d, "", "", fmt.Errorf("%q is no kind of database: want %s", scheme, storeForms)
}

// checkPostgres returns what the driver finds wrong with the URL text, without the URL or the parts that
// it quotes: the driver hides only passwords whose parameter is spelled right.
func checkPostgres(text string) error {
	_, err := pgx.ParseConfig(text)
	if e, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		e.ConnString = "postgres://…"
		return errors.New(quotedParts.ReplaceAllString(e.Error(), `"…"`))
	}
	return err
}

var quotedParts = regexp.MustCompile(`(?s)".*"`)

// strayPassword matches a URL with a password where a driver would take it for the name of a host,
// a database or a parameter, and show it in errors.
var strayPassword = regexp.MustCompile(`(?i)` +
	`^[^/]*//[^/?#]*[/?#].*@` + // a / or the like in it has ended the host; an @ in a parameter looks the same
	`|^postgres(ql)?://[^/]*@[^/]*@` + // pgx ends the password at the first @
	`|^[^/]*//[^/:]*;[^/]*@` + // a ; in place of the : before it
	`|(^[^?]*|[; ]|\?.*=[^&]*)(password|pwd)=`) // a parameter that follows neither the first ? nor &

// mysqlDSN returns the data source name for u, which is
// mysql://user:password@host:port/database?parameters. The parameter socket names a
// Unix socket instead of a host.
func mysqlDSN(u *url.URL) (string, error) {
	c := mysql.NewConfig()
	c.User = u.User.Username()
	c.Passwd, _ = u.User.Password()
	c.DBName = strings.TrimPrefix(u.Path, "/")
	if c.DBName == "" {
		return "", errors.New("want a database, as in mysql://user@host/database")
	}
	c.Net, c.Addr, c.Params = "tcp", u.Host, map[string]string{}
	for name, values := range u.Query() {
		if strings.EqualFold(name, "password") || strings.EqualFold(name, "pwd") { // it would be sent as SQL, which errors quote
			return "", errors.New("want the password before the host, as in mysql://user:password@host/database")
		}
		if name == "socket" {
			c.Net, c.Addr = "unix", values[0]
		} else {
			c.Params[name] = values[0]
		}
	}
	dsn := c.FormatDSN()
	_, err := mysql.ParseDSN(dsn) // it reads the parameters, which may be the driver's own
	return dsn, err
}
