package database

import (
	"strconv"
	"strings"

	"github.com/jackc/pgpassfile"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/raftlease/raftlease/internal/base/input"
)

// decodePasswordFile repeats the lookup of c's password if the password file has a byte order mark. pgx takes that mark for
// a part of the first host name, and silently skips the entry.
func decodePasswordFile(c *pgconn.Config, path string) {
	content, err := input.ReadFile(path, input.MaxCredentialsSize)
	if err != nil { // like pgx, do without the file
		return
	}
	host := c.Host
	if network, _ := pgconn.NetworkAddress(host, c.Port); network == "unix" {
		host = "localhost"
	}
	findPassword := func(text string) string {
		file, _ := pgpassfile.ParsePassfile(strings.NewReader(text)) // after a line that is too long, it has the earlier entries
		return file.FindPassword(host, strconv.Itoa(int(c.Port)), c.Database, c.User)
	}
	raw, decoded := findPassword(string(content)), findPassword(input.Decode(content))
	if c.Password == raw && decoded != "" { // any other password was given directly
		c.Password = decoded
	}
}
