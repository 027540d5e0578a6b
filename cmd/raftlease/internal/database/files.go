package database

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/raftlease/raftlease/internal/base/input"
)

// The drivers of PostgreSQL and SQL Server read files while they parse a connection string, without a limit on size or time.
// This file checks those files first.

// postgresFiles lists the parameters that name a file, each with its variable and its default in the home directory.
var postgresFiles = []struct{ parameter, variable, inHome string }{
	{"sslrootcert", "PGSSLROOTCERT", ".postgresql/root.crt"},
	{"sslcert", "PGSSLCERT", ".postgresql/postgresql.crt"},
	{"sslkey", "PGSSLKEY", ".postgresql/postgresql.key"},
	{"passfile", "PGPASSFILE", ".pgpass"},
	{"servicefile", "PGSERVICEFILE", ".pg_service.conf"},
}

// These patterns match a parameter and its value in a list of keywords.
var (
	postgresKeyword  = regexp.MustCompile(`(\w+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s\\]|\\.)*))`)
	sqlserverKeyword = regexp.MustCompile(`(\w+)\s*=\s*(?:\{([^}]*)\}|"([^"]*)"|([^;]*))`)
	escapedCharacter = regexp.MustCompile(`\\(.)`)
)

// checkPostgresFiles checks the files that pgx may read for a connection string, except those that a service file names.
func checkPostgresFiles(text string) error {
	given := listParameters(text, isPostgresURL(text), postgresKeyword)
	home, _ := os.UserHomeDir() // without one, pgx has no defaults either
	for _, file := range postgresFiles {
		path, ok := given[file.parameter]
		switch {
		case ok && !isPostgresURL(text):
			path = escapedCharacter.ReplaceAllString(path, "$1")
		case ok:
		case os.Getenv(file.variable) != "":
			path = os.Getenv(file.variable)
		case home != "":
			path = filepath.Join(home, file.inHome)
		}
		if err := checkDriverFile(file.parameter, path); err != nil {
			return err
		}
	}
	return nil
}

// checkSQLServerFiles checks the files that go-mssqldb reads for a connection string.
func checkSQLServerFiles(text string) error {
	given := listParameters(text, strings.HasPrefix(text, "sqlserver://"), sqlserverKeyword)
	for _, parameter := range []string{"certificate", "servercertificate"} {
		if err := checkDriverFile(parameter, strings.TrimSpace(given[parameter])); err != nil {
			return err
		}
	}
	return nil
}

// listParameters returns the last value of each parameter of a URL or a list of keywords, by its name in lower case.
func listParameters(text string, isURL bool, keyword *regexp.Regexp) map[string]string {
	values := map[string]string{}
	if !isURL {
		for _, m := range keyword.FindAllStringSubmatch(text, -1) {
			values[strings.ToLower(m[1])] = strings.Join(m[2:], "")
		}
		return values
	}
	_, query, _ := strings.Cut(text, "?")
	parameters, _ := url.ParseQuery(query) // the driver deals with one that is invalid
	for name, all := range parameters {
		values[strings.ToLower(name)] = all[len(all)-1]
	}
	return values
}

// checkDriverFile returns an error if reading path could exhaust the memory or never end. It leaves all other faults to the
// driver, which knows whether it needs the file.
func checkDriverFile(parameter, path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil, info.IsDir(), path == os.DevNull: // the null device is the usual way to turn a default file off
		return nil
	case info.Mode()&os.ModeNamedPipe != 0:
		return fmt.Errorf("%s: %s is a pipe, want a file, because the driver reads it several times", parameter, path)
	case info.Mode().IsRegular() && info.Size() <= input.MaxCredentialsSize:
		return nil
	}
	if _, err := input.ReadFile(path, input.MaxCredentialsSize); err != nil {
		return fmt.Errorf("%s: %w", parameter, err)
	}
	return nil
}
