package database

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/raftlease/raftlease/internal/base/input"
)

// The drivers of PostgreSQL and SQL Server read files while they parse a connection string, without a limit on size or time.
// This file checks those files first.

// postgresFile is a parameter that names a file, with its variable, and its default in the home directory and on Windows.
type postgresFile struct{ parameter, variable, inHome, inAppData string }

var passwordFile = postgresFile{"passfile", "PGPASSFILE", ".pgpass", "pgpass.conf"}

var postgresFiles = []postgresFile{
	{"sslrootcert", "PGSSLROOTCERT", ".postgresql/root.crt", "root.crt"},
	{"sslcert", "PGSSLCERT", ".postgresql/postgresql.crt", "postgresql.crt"},
	{"sslkey", "PGSSLKEY", ".postgresql/postgresql.key", "postgresql.key"},
	passwordFile,
	{"servicefile", "PGSERVICEFILE", ".pg_service.conf", ".pg_service.conf"},
}

// These patterns match a parameter and its value in a list of keywords.
var (
	postgresKeyword  = regexp.MustCompile(`(\w+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s\\]|\\.)*))`)
	sqlserverKeyword = regexp.MustCompile(`(\w+)\s*=\s*(?:\{([^}]*)\}|"([^"]*)"|([^;]*))`)
	escapedCharacter = regexp.MustCompile(`\\(.)`)
)

// findPath returns the file that pgx reads for a connection string, unless a service file names another. It returns "" if
// there is none.
func (f postgresFile) findPath(text string) string {
	path, given := listParameters(text, isPostgresURL(text), postgresKeyword)[f.parameter]
	directory, name := os.Getenv("HOME"), f.inHome
	if runtime.GOOS == "windows" {
		directory, name = os.Getenv("APPDATA"), filepath.Join("postgresql", f.inAppData)
	}
	switch {
	case given && !isPostgresURL(text):
		return escapedCharacter.ReplaceAllString(path, "$1")
	case given:
		return path
	case os.Getenv(f.variable) != "":
		return os.Getenv(f.variable)
	case directory != "":
		return filepath.Join(directory, name)
	}
	return ""
}

// checkPostgresFiles checks the files that pgx may read for a connection string, except those that a service file names.
func checkPostgresFiles(text string) error {
	for _, file := range postgresFiles {
		if err := checkDriverFile(file.parameter, file.findPath(text)); err != nil {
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
