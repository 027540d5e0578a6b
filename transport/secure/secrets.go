package secure

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/raftlease/raftlease/internal/input"
)

// Secrets implements [Credentials] with one shared secret, or with two during a rotation. Create it
// with [ForNode] or [ForClient]. It is safe for concurrent use.
//
// It is plumbing: nodes and clients create it from their Secret setting.
type Secrets struct {
	nodes bool // they are a node's

	mu   sync.Mutex
	keys []*keys         // and not the text, which fmt would show
	open map[*Conn]*keys // on which each rests
}

var _ Credentials = (*Secrets)(nil)

// ForNode returns the credentials of a node. text is a node secret, or two separated by a space. Any
// error is a [*ConfigError]. It is plumbing.
func ForNode(text string) (*Secrets, error) { return newSecrets(text, true) }

// ForClient returns credentials that can only dial. text is a client, operator or node secret, or two
// separated by a space. Any error is a [*ConfigError]. It is plumbing.
func ForClient(text string) (*Secrets, error) { return newSecrets(text, false) }

func newSecrets(text string, nodes bool) (*Secrets, error) {
	s := &Secrets{nodes: nodes, open: map[*Conn]*keys{}}
	return s, s.Set(text)
}

// Set replaces the secrets with the one or two in text. New connections use the first of the node's
// secrets that the dialer also has. Connections that were authenticated with a removed secret are
// closed immediately. If Set returns an error, it is a [*ConfigError] and nothing has changed.
func (s *Secrets) Set(text string) error {
	fields := input.List(text)
	if len(fields) == 0 {
		return &ConfigError{"Secret", "empty", wantSecret}
	}
	if strings.Contains(text, "-----BEGIN ") {
		return &ConfigError{"Secret", "in PEM format (meant for curl and other TLS clients)", wantSecret}
	}
	if len(fields) > maxInChange {
		return &ConfigError{"Secret", Description(fmt.Sprintf("%d secrets", len(fields))), "one, or two during a rotation"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var now []*keys
	for _, field := range fields {
		one, err := parse(field)
		if err == nil && s.nodes && one.role != Member {
			err = &ConfigError{"Secret", Description(one.role.Noun() + " secret"), "the node secret from which it was derived"}
		}
		if err != nil {
			return err
		}
		k := newKeys(one)
		for _, old := range s.keys { // what rests on it stays
			if old.node == k.node && old.caller.Leaf.Equal(k.caller.Leaf) {
				k = old
			}
		}
		now = append(now, k)
	}
	s.keys = now
	for c, k := range s.open {
		if !slices.Contains(now, k) {
			delete(s.open, c)
			c.raw.Close()
		}
	}
	return nil
}

func (s *Secrets) current() []*keys {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys
}

// Connect implements [Credentials]. It sends this process's certificate only after the server has
// authenticated as a node of the cluster.
func (s *Secrets) Connect(ctx context.Context, conn net.Conn) (*Conn, error) {
	var on *keys
	all := s.current()
	cfg := common()
	for _, k := range all {
		cfg.ServerName += k.name + "."
	}
	cfg.ServerName = strings.TrimSuffix(cfg.ServerName, ".") + domain
	cfg.InsecureSkipVerify = true // the key is compared instead:
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		node := pin(sha256.Sum256(shown(state).RawSubjectPublicKeyInfo))
		i := slices.IndexFunc(all, func(k *keys) bool { return k.node == node })
		if i < 0 {
			return &DeniedError{"the server's key does not match the secret, so it is not a node of this cluster"}
		}
		on = all[i]
		return nil
	}
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &on.caller, nil }
	raw := &bounded{Conn: conn, left: maxHandshake}
	c := tls.Client(raw, cfg)
	if err := raw.finish(c.HandshakeContext(ctx)); err != nil {
		conn.Close()
		return nil, err
	}
	return s.add(&Conn{Conn: c, raw: conn, peer: Peer{Role: Member}}, on)
}

var errUnknownSecret = errors.New("the caller does not have this node's secret")

// Accept implements [Credentials], for credentials from [ForNode]. If the server name in the
// ClientHello identifies none of the node's secrets, Accept returns an error before doing any
// cryptography.
func (s *Secrets) Accept(conn net.Conn) (*Conn, error) {
	var on *keys
	cfg := common()
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		names := strings.Split(strings.TrimSuffix(hello.ServerName, domain), ".")
		for _, k := range s.current() {
			if slices.Contains(names, k.name) {
				on = k
				return k.server, nil
			}
		}
		return nil, errUnknownSecret
	}
	raw := &bounded{Conn: conn, left: maxHandshake}
	c := tls.Server(raw, cfg)
	if err := c.Handshake(); err != nil {
		return nil, err
	}
	raw.left = -1
	return s.add(&Conn{Conn: c, raw: conn, peer: on.peer(shown(c.ConnectionState()))}, on)
}

// add notes a connection that rests on k, so that it ends with that.
func (s *Secrets) add(c *Conn, k *keys) (*Conn, error) {
	c.ended = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.open, c)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.keys, k) {
		c.raw.Close()
		return nil, errors.New("the secret was replaced during the handshake")
	}
	s.open[c] = k
	return c, nil
}
