package main

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"unicode"

	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/raftlease/raftlease/sqlstore"
)

// storeForms are the forms of --store.
const storeForms = "sqlite:FILE, postgres://…, mysql://…, mariadb://… or sqlserver://…"

var errNotURL = errors.New("not a valid URL such as postgres://user:password@host:5432/database; " +
	"in a password or a parameter, encode / as %2F, ? as %3F, # as %23, @ as %40, = as %3D, % as %25 and a space as %20")

// The forms that drivers use besides URLs.
var (
	// host=db dbname=app
	postgresKeywords = regexp.MustCompile(`^(host|hostaddr|port|dbname|user|password|service|sslmode)\s*=[^;\s]*(\s|$)`)
	// connect_timeout=2 host=db
	anyPostgresKeywords = regexp.MustCompile(`^([\w.]+\s*=.*\s)?(host|hostaddr|port|dbname|user|service|passfile|options|connect_timeout|` +
		`(fallback_)?application_name|target_session_attrs|keepalives\w*|tcp_user_timeout|ssl\w+|gss\w+)\s*=`)
	// the second pair of a list with semicolons
	semicolonKeyword = regexp.MustCompile(`(?i);\s*(\w+|user id)\s*=`)
	// server=db;database=app
	sqlserverKeywords = regexp.MustCompile(`(?i)^(odbc:)?([\w ]+=[^;]*;\s*)*(server|data source)\s*=`)
	// user:password@tcp(db:3306)/app, also after mysql://
	mysqlNative = regexp.MustCompile(`^(?:(?:mysql|mariadb)://)?((?:.*@)?(?:tcp[46]?|unix)\([^()]*\)/.*)$|^([^/]*@/.*)$`)

	urlScheme = regexp.MustCompile(`^([a-zA-Z][a-zA-Z0-9+]*):(.*)$`)
)

// parseDatabase returns the dialect, driver and data source name for the value of --store. Its errors do not
// show text, which may contain a password.
func parseDatabase(text string) (d sqlstore.Dialect, driver, dsn string, err error) {
	text = unquote(text)
	if strings.ContainsFunc(text, unicode.IsControl) {
		return d, "", "", errors.New("contains a line break or another control character; want one line")
	}
	var scheme, rest string
	if m := urlScheme.FindStringSubmatch(text); m != nil {
		scheme, rest = strings.ToLower(m[1]), m[2]
	}
	switch native := mysqlNative.FindStringSubmatch(text); {
	case isSQLite(scheme):
		if scheme == "file" {
			rest = "file:" + rest
		}
		dsn, err = sqliteDSN(unquote(rest))
		return sqlstore.SQLite, "sqlite", dsn, err
	case isPostgresKeywords(text):
		_, err = postgresConfig(text)
		return sqlstore.Postgres, postgresDriver, text, err
	case sqlserverKeywords.MatchString(text):
		if _, err := msdsn.Parse(text); err != nil { // its message may quote a part of the password
			return d, "", "", errors.New("not a SQL Server connection string such as server=db;database=app;user id=app")
		}
		return sqlstore.SQLServer, "sqlserver", text, nil
	case native != nil && !strings.Contains(native[1], "://"):
		dsn, err = mysqlNativeDSN(native[1] + native[2])
		return sqlstore.MySQL, "mysql", dsn, err
	case scheme == "":
		return d, "", "", fmt.Errorf("want a database URL: %s", storeForms)
	}
	return parseDatabaseURL(scheme, scheme+":"+rest)
}

// isPostgresKeywords reports whether text is a list of libpq's keywords. One that does not begin with a
// common keyword must not look like a list with semicolons, whose password would end up in another value.
func isPostgresKeywords(text string) bool {
	return postgresKeywords.MatchString(text) ||
		anyPostgresKeywords.MatchString(text) && !semicolonKeyword.MatchString(text) && !sqlserverKeywords.MatchString(text)
}

func isSQLite(scheme string) bool {
	return scheme == "sqlite" || scheme == "sqlite3" || scheme == "file"
}

func parseDatabaseURL(scheme, text string) (d sqlstore.Dialect, driver, dsn string, err error) {
	u, err := url.Parse(text)
	switch postgres := scheme == "postgres" || scheme == "postgresql"; {
	case !postgres && scheme != "sqlserver" && scheme != "mysql" && scheme != "mariadb":
		return d, "", "", fmt.Errorf("unsupported database type %q, want %s", scheme, storeForms)
	case strayPassword.MatchString(text), !strings.HasPrefix(text, scheme+"://"):
		return d, "", "", errNotURL
	case postgres: // its URLs allow lists of hosts and socket directories, which url.Parse rejects
		_, err = postgresConfig(text)
		return sqlstore.Postgres, postgresDriver, text, err
	case err != nil:
		return d, "", "", errNotURL
	case scheme == "sqlserver":
		return sqlstore.SQLServer, "sqlserver", text, nil
	}
	dsn, err = mysqlDSN(u)
	return sqlstore.MySQL, "mysql", dsn, err
}

// strayPassword matches a URL with a password where a driver would take it for the name of a host,
// a database or a parameter, and show it in errors.
var strayPassword = regexp.MustCompile(`(?i)` +
	`^[^/]*//[^/?#]*[/?#].*@` + // a /, ? or # in the password has ended the host; an @ in a parameter looks the same
	`|^postgres(ql)?://[^/]*@[^/]*@` + // pgx ends the password at the first @
	`|^[^/]*//[^/:]*;[^/]*@` + // a ; instead of the : before the password
	`|(^[^?]*|[; ]|\?.*=[^&]*)(password|pwd)=`) // a parameter that follows neither the first ? nor &

// unquote removes the white space and the pair of quotes that environment files leave around a value.
func unquote(text string) string {
	text = strings.TrimSpace(text)
	if n := len(text); n >= 2 && (text[0] == '"' || text[0] == '\'') && text[n-1] == text[0] {
		return strings.TrimSpace(text[1 : n-1])
	}
	return text
}

// anyPassword matches a password in a URL or a list of keywords.
var anyPassword = regexp.MustCompile(`(?i)^[^/]*//[^/]*:[^/]*@|(password|pwd)\s*=`)

// hasPassword reports whether the value of --store or --cluster contains a password.
func hasPassword(text string) bool {
	text = unquote(text)
	if m := urlScheme.FindStringSubmatch(text); m != nil && isSQLite(strings.ToLower(m[1])) {
		return false
	}
	if m := mysqlNative.FindStringSubmatch(text); m != nil {
		if dsn := m[1] + m[2]; strings.Contains(dsn[:max(strings.LastIndexByte(dsn, '@'), 0)], ":") {
			return true
		}
	}
	if base, query, ok := strings.Cut(text, "?"); ok {
		if plain, err := url.QueryUnescape(query); err == nil {
			text = base + "?" + plain
		}
	}
	return anyPassword.MatchString(text)
}
