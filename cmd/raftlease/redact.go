package main

import (
	"regexp"
	"strings"

	"github.com/raftlease/raftlease/transport/secure"
)

// redact removes secrets and passwords from a message. An error message can contain them if it quotes an argument that
// the user put in the wrong position.
func redact(text string) string {
	const example = "://user:password@"
	parts := strings.Split(secure.Hide(text), example)
	for i := range parts {
		for _, password := range passwordPatterns {
			parts[i] = password.ReplaceAllString(parts[i], "${1}…${2}")
		}
	}
	return strings.Join(parts, example)
}

const databaseScheme = `(?i:postgres|postgresql|mysql|mariadb|sqlserver)://`

// passwordPatterns each match a password. Groups 1 and 2 are the text before and after it.
var passwordPatterns = []*regexp.Regexp{
	// A whole quoted URL, which may be truncated before its @.
	regexp.MustCompile(`("[^"\s]*` + databaseScheme + `)(?:[^"\\]|\\.)*(")`),
	regexp.MustCompile(`(` + databaseScheme + `[^:/\s…]*:)[^@\n]*(@)`), // a password with spaces
	regexp.MustCompile(`(://[^:/\s…]*:)\S*(@)`),
	regexp.MustCompile(`(\w:)[^\s"]+(@(?:tcp|unix)\()`), // the MySQL driver's form
	regexp.MustCompile(`((?i:password|pwd)=)(?:[^\s"\\]|\\.)+()`),
}

var databaseURL = regexp.MustCompile(databaseScheme)
