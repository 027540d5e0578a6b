package database

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"modernc.org/sqlite"
)

// sqliteFile returns the path in a result of sqliteDSN.
func sqliteFile(dsn string) string {
	escaped, _, _ := strings.Cut(strings.TrimPrefix(dsn, "file:"), "?")
	path, _ := url.PathUnescape(escaped) // cannot fail, because sqliteDSN has escaped it
	return path
}

// missingFileError reports a SQLite file that does not exist.
type missingFileError struct{ path string }

// Error implements error.
func (e missingFileError) Error() string {
	return fmt.Sprintf("the SQLite file %q does not exist", e.path)
}

// existingFileConnector is a result of sqliteDSN whose file must not be created. Each connect looks for the file again,
// so a command that waits, such as run, may start before the service that creates it.
type existingFileConnector string

// Connect implements driver.Connector.
func (c existingFileConnector) Connect(context.Context) (driver.Conn, error) {
	path := sqliteFile(string(c))
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if absolute, err := filepath.Abs(path); err == nil { // the mistake may be the working directory
			path = absolute
		}
		return nil, missingFileError{path}
	}
	return c.Driver().Open(string(c))
}

// Driver implements driver.Connector.
func (existingFileConnector) Driver() driver.Driver { return &sqlite.Driver{} }
