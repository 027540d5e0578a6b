// Package nodeconfig turns settings given as text into the configuration of a node. A setting has a
// name such as max-data, which is both the flag --max-data and the variable RAFTLEASE_MAX_DATA.
//
// The command raftlease and package envconfig both take their settings from the lists in this package,
// so a variable cannot mean different things to them. node.go has the settings of a node, and
// credentials.go those that clients have too.
package nodeconfig

import (
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/base/input"
)

// Setting is one named value of a configuration.
type Setting struct {
	Name   string
	Target any // the *string, *bool, *int, *uint64 or *time.Duration that holds the value

	// Normalize converts a value as a person typed it into text that package strconv or time can parse. Its errors
	// begin with "want".
	Normalize func(text string) (string, error)

	Usage string // the help text of the flag
}

// Variable returns the name of the environment variable for the setting or flag name.
func Variable(name string) string {
	return "RAFTLEASE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// Lookup returns the value of a variable, and whether it is set. A blank variable counts as unset.
func Lookup(env func(string) (string, bool), variable string) (string, bool) {
	value, ok := env(variable)
	return value, ok && input.Value(value) != ""
}

// Set parses text and stores it in the target. Its errors begin with "want".
func (s Setting) Set(text string) error {
	text, err := s.Normalize(text)
	if err != nil {
		return err
	}
	switch target := s.Target.(type) {
	case *string:
		*target = text
	case *bool:
		*target = text == "true"
	case *int:
		*target, err = strconv.Atoi(text)
	case *uint64:
		*target, err = strconv.ParseUint(text, 10, 64)
	case *time.Duration:
		*target, err = time.ParseDuration(text)
	}
	if err != nil {
		return input.ErrRange
	}
	return nil
}

func normalizeString(text string) (string, error) { return input.Value(text), nil }

// Duration normalizes a duration.
func Duration(text string) (string, error) {
	d, err := input.Duration(text)
	return d.String(), err
}

// Path normalizes a file path. It expands ~ and ~user, because no shell expands them in --dir=~/data or in a systemd
// unit file.
//
// A path that exists exactly as it was typed is kept. Otherwise a node whose data directory has quotes or a ~ in its
// name would start with a new, empty directory.
func Path(text string) (string, error) {
	if _, err := os.Lstat(text); err == nil {
		return text, nil
	}
	path := input.Value(text)
	first := path[:strings.IndexAny(path+"/", "/"+string(os.PathSeparator))]
	switch name, tilde := strings.CutPrefix(first, "~"); {
	case !tilde:
	case name == "":
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("want a path without ~, such as /var/lib/raftlease: %w", err)
		}
		return home + path[len(first):], nil
	default:
		if u, err := user.Lookup(name); err == nil { // like a shell, keep an unknown ~user
			return u.HomeDir + path[len(first):], nil
		}
	}
	return path, nil
}
