package secure

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
)

// A secret as people handle it is a prefix, which says whose it is, and in base64
// its bytes and a checksum. So nothing else passes for one, such as a password, of
// which an attacker could try guesses.
const (
	prefix      = "raftlease-"
	seedSize    = 32
	sumSize     = 4
	wantSecret  = `one as "raftlease secret" prints it`
	memberKind  = "secret"
	maxInChange = 2
)

// kinds are the words after prefix.
var kinds = map[string]Role{memberKind: Member, "operator": Operator, "client": Client}

// secret is what its text says.
type secret struct {
	role Role
	name string // of a Client that has one
	seed [seedSize]byte
	node pin // of the nodes' public key; follows from the seed of a Member
}

// New generates a random node secret, as the command "raftlease secret" does. All nodes of a cluster
// use the same one.
func New() string {
	s := secret{role: Member}
	rand.Read(s.seed[:])
	return s.text()
}

// For derives the secret of a client or an operator from the node secret text. p.Role must be [Client]
// or [Operator], and only a client may have a Name. The result authenticates as p and as nothing else,
// and does not reveal the node secret. The same arguments always give the same result.
func For(p Peer, text string) (string, error) {
	s, err := parse(text)
	switch {
	case err != nil:
		return "", err
	case s.role != Member:
		return "", &ConfigError{"Secret", Description(fmt.Sprintf("that of %s", s.role.Noun())), "that of the nodes, from which others are made"}
	case p.Role != Client && p.Role != Operator:
		return "", fmt.Errorf("there is no secret for %s", p.Role.Noun())
	case p.Name != "" && p.Role != Client:
		return "", fmt.Errorf("%s has no name, only a client has", p.Role.Noun())
	case p.Name != "" && !IsName(p.Name):
		return "", &ConfigError{"Name", Description(fmt.Sprintf("%.80q", p.Name)), WantName}
	}
	return s.derived(p.Role, p.Name).text(), nil
}

// derived returns the secret for a role, and of clients for a name, which follows from that
// of the nodes. Nobody can tell it from those of other names.
func (s secret) derived(r Role, name string) secret {
	return secret{role: r, name: name, seed: derive(s.seed, subject(r, name)), node: pinOf(&s.nodeKey().PublicKey)}
}

// subject says for whom a secret or a certificate is. It differs for all.
func subject(r Role, name string) string {
	if name == "" {
		return r.String()
	}
	return r.String() + " " + name
}

func (s secret) text() string {
	kind := memberKind
	b := s.seed[:]
	if s.role != Member {
		kind = s.role.String()
		b = append(b, s.node[:]...)
	}
	label := ""
	if s.name != "" {
		label = s.name + "."
	}
	return prefix + kind + "-" + label + base64.RawURLEncoding.EncodeToString(append(b[:len(b):len(b)], checksum(kind, label, b)...))
}

func checksum(kind, label string, b []byte) []byte {
	sum := sha256.Sum256(append([]byte(prefix+kind+label), b...))
	return sum[:sumSize]
}

// parse reads one secret. Its errors do not show text.
func parse(text string) (secret, error) {
	rest, ok := strings.CutPrefix(text, prefix)
	kind, data, _ := strings.Cut(rest, "-")
	role, known := kinds[kind]
	if !ok || !known {
		return secret{}, &ConfigError{"Secret", "something else", wantSecret}
	}
	size := seedSize
	if role != Member {
		size += len(pin{})
	}
	label := data[:strings.LastIndexByte(data, '.')+1]
	name := strings.TrimSuffix(label, ".")
	b, err := base64.RawURLEncoding.Strict().DecodeString(data[len(label):])
	if err != nil || len(b) != size+sumSize || string(b[size:]) != string(checksum(kind, label, b[:size])) ||
		label != "" && (role != Client || !IsName(name)) {
		return secret{}, &ConfigError{"Secret", "damaged", fmt.Sprintf("all of its %d characters",
			len(prefix+kind)+1+len(label)+base64.RawURLEncoding.EncodedLen(size+sumSize))}
	}
	s := secret{role: role, name: name, seed: [seedSize]byte(b[:seedSize])}
	if role != Member {
		s.node = pin(b[seedSize:size])
	}
	return s, nil
}
