// Package access authorizes clients to read or hold leases, according to a file of rules. The
// caller must have authenticated the client. rules.go parses and evaluates the rules, and file.go
// reloads them.
//
// A rule is a line with a client, a right and lease names. A name covers that lease and everything
// below it, by whole path elements: billing covers billing/eu but not billings. Whatever no rule
// allows is denied.
//
//	# client  may   leases
//	billing   hold  billing invoices
//	reports   read  billing
//	*         read  public
package access

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftlease/raftlease/internal/input"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/secure"
)

// Right is what a client may do with a lease. Each contains the one before it.
type Right uint8

// Rights.
const (
	Read Right = 1 + iota // get, list and watch it, see who waits and who had it
	Hold                  // acquire, renew and release it, and put its data
)

// String returns the word for r in a rule.
func (r Right) String() string { return [...]string{"", "read", "hold"}[r] }

// everything stands for all clients, or all leases.
const everything = "*"

type rule struct {
	line   int
	client string
	right  Right
	under  string
}

func (r rule) covers(name string) bool {
	below, ok := strings.CutPrefix(name, r.under)
	return r.under == everything || ok && (below == "" || below[0] == '/')
}

// Rules are the rules of a file. Safe for concurrent use.
type Rules struct {
	of   map[string][]rule // by client
	name string
}

// mostFaults is how many lines with mistakes an error names.
const mostFaults = 10

// Parse reads rules. A text without any denies everything. An error names the lines with mistakes.
func Parse(text string) (*Rules, error) {
	r, faults, n := &Rules{of: map[string][]rule{}}, []string(nil), 0
	for line := range strings.Lines(input.Decode([]byte(text))) {
		n++
		rules, err := parse(n, strings.TrimFunc(line, input.IsSpace))
		if err != nil {
			faults = append(faults, fmt.Sprintf("line %d: %v", n, err))
		}
		for _, one := range rules {
			r.of[one.client] = append(r.of[one.client], one)
		}
	}
	if more := len(faults) - mostFaults; more > 0 { // it may be another file altogether
		faults = append(faults[:mostFaults], fmt.Sprintf("and %d more lines", more))
	}
	if faults != nil {
		return nil, errors.New(strings.Join(faults, "; "))
	}
	r.name = r.digest()
	return r, nil
}

// parse returns the rules of one line, one for each name.
func parse(n int, line string) ([]rule, error) {
	words, err := split(line)
	if err != nil || len(words) == 0 {
		return nil, err
	}
	if len(words) < 3 {
		return nil, errors.New(`want a client, "read" or "hold", and lease names`)
	}
	client, right, names := words[0], words[1], words[2:]
	if client != everything && !secure.IsName(client) {
		return nil, fmt.Errorf("client is %.80q, want %s, or %s for all clients", client, secure.WantName, everything)
	}
	var rules []rule
	for _, name := range names {
		one := rule{n, client, Read, name}
		switch strings.ToLower(right) {
		case Read.String():
		case Hold.String():
			one.right = Hold
		default:
			return nil, fmt.Errorf("right is %.80q, want read or hold", right)
		}
		stem := strings.TrimRight(name, "/*")
		switch err := lease.CheckName(name); {
		case err != nil:
			return nil, err
		case name != everything && stem != name:
			return nil, fmt.Errorf("name is %.80q, want %.80q, which covers everything below it, or %s for all leases", name, stem, everything)
		}
		rules = append(rules, one)
	}
	return rules, nil
}

// split returns the words of a line. A word that contains a space or a comma, or begins with #, is in
// quotes. Double quotes have Go's escapes.
func split(line string) (words []string, err error) {
	for line != "" && line[0] != '#' {
		word, rest, quoted := input.CutQuoted(line)
		switch {
		case line[0] == '"':
			literal, err := strconv.QuotedPrefix(line)
			if err != nil {
				return nil, errors.New("unterminated quote")
			}
			word, _ = strconv.Unquote(literal) // QuotedPrefix has checked it
			rest = line[len(literal):]
		case !quoted:
			end := strings.IndexFunc(line+" ", input.IsSpace)
			word, rest = line[:end], line[end:]
			if strings.Contains(word, ",") { // it would silently be another name
				return nil, fmt.Errorf("%.80q has a comma: want spaces between names, and quotes around one with a comma", word)
			}
			if strings.HasSuffix(word, ";") {
				return nil, fmt.Errorf("%.80q ends with a semicolon: want spaces between names, and one rule per line", word)
			}
		}
		if line = strings.TrimLeftFunc(rest, input.IsSpace); line == rest && rest != "" { // as in "billing/eu"*
			return nil, fmt.Errorf("unexpected %.80q after a closing quote: quote the whole name", rest)
		}
		words = append(words, word)
	}
	return words, nil
}

// Allow reports whether a client may do that. Its name is "" when it has proved none.
func (r *Rules) Allow(client string, right Right, name string) bool {
	_, ok := r.find(client, right, name)
	return ok
}

// Readable returns prefixes of all names that a client may read, in order, and none of them a prefix of
// another. Other names may have them, too.
func (r *Rules) Readable(client string) (prefixes []string) {
	for _, one := range slices.Concat(r.of[client], r.of[everything]) {
		if one.under == everything {
			return []string{""}
		}
		prefixes = append(prefixes, one.under)
	}
	slices.Sort(prefixes)
	last := ""
	return slices.DeleteFunc(prefixes, func(p string) bool {
		if last != "" && strings.HasPrefix(p, last) {
			return true
		}
		last = p
		return false
	})
}

func (r *Rules) find(client string, right Right, name string) (rule, bool) {
	for _, rules := range [...][]rule{r.of[client], r.of[everything]} {
		for _, one := range rules {
			if one.right >= right && one.covers(name) {
				return one, true
			}
		}
	}
	return rule{}, false
}

// Explain says in a sentence why Allow returns what it does.
func (r *Rules) Explain(client string, right Right, name string) string {
	who, whom := fmt.Sprintf("client %q", client), "it"
	if client == "" {
		who = "a client without a name"
	}
	if by, ok := r.find(client, right, name); ok {
		if by.client == everything {
			whom = "all clients"
		}
		leases := fmt.Sprintf("%q and everything below it", by.under)
		if by.under == everything {
			leases = "all leases"
		}
		return fmt.Sprintf("%s may %s %q: line %d lets %s %s %s", who, right, name, by.line, whom, by.right, leases)
	}
	text := fmt.Sprintf("%s may not %s %q: ", who, right, name)
	if by, ok := r.find(client, Read, name); ok {
		return text + fmt.Sprintf("line %d allows only read access", by.line)
	}
	if len(r.of[client]) == 0 {
		return text + "it has no rules of its own, and no rule for all clients covers this name"
	}
	var lines []string
	for _, one := range r.of[client] {
		lines = append(lines, strconv.Itoa(one.line))
	}
	return text + "no rule covers this name; lines for this client: " + strings.Join(slices.Compact(lines), ", ")
}

// String stands for r in a few letters, which differ from those of other rules.
func (r *Rules) String() string { return r.name }

func (r *Rules) digest() string {
	var all []string
	for _, rules := range r.of {
		for _, one := range rules {
			all = append(all, fmt.Sprintf("%s %s %q", one.client, one.right, one.under))
		}
	}
	slices.Sort(all)
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(all), "\n")))
	return fmt.Sprintf("%x", sum[:4])
}
