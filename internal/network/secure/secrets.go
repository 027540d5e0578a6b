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

	"github.com/raftlease/raftlease/internal/base/input"
)

// Secrets implements [Credentials] with one shared secret, or with two during a rotation. Create it
// with [ForNode] or [ForClient]. It is safe for concurrent use.
//
// It is plumbing: nodes and clients create it from their Secret setting.
type Secrets struct {
	forNode bool // the credentials can also accept connections

	mu        sync.Mutex
	keys      []*keySet         // the text of the secrets is not kept, because fmt could print it
	openConns map[*Conn]*keySet // the keys that authenticated each connection
}

var _ Credentials = (*Secrets)(nil)

// ForNode returns the credentials of a node. text is a node secret, or two separated by a space. Any
// error is a [*ConfigError]. It is plumbing.
func ForNode(text string) (*Secrets, error) { return newSecrets(text, true) }

// ForClient returns credentials that can only dial. text is a client, operator or node secret, or two
// separated by a space. Any error is a [*ConfigError]. It is plumbing.
func ForClient(text string) (*Secrets, error) { return newSecrets(text, false) }

func newSecrets(text string, forNode bool) (*Secrets, error) {
	s := &Secrets{forNode: forNode, openConns: map[*Conn]*keySet{}}
	return s, s.Set(text)
}

// Set replaces the secrets with the one or two in text. New connections use the first of the node's
// secrets that the dialer also has. Connections that were authenticated with a removed secret are
// closed immediately. If Set returns an error, it is a [*ConfigError] and nothing has changed.
func (s *Secrets) Set(text string) error {
	fields := input.List(text)
	if len(fields) == 0 {
		return &ConfigError{"Secret", "empty", validSecretHint}
	}
	if strings.Contains(text, "-----BEGIN ") {
		return &ConfigError{"Secret", "in PEM format (meant for curl and other TLS clients)", validSecretHint}
	}
	if len(fields) > maxSecrets {
		return &ConfigError{"Secret", Description(fmt.Sprintf("%d secrets", len(fields))), "one, or two during a rotation"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var updated []*keySet
	for _, field := range fields {
		parsed, err := parseSecret(field)
		if err == nil && s.forNode && parsed.role != Member {
			err = &ConfigError{"Secret", Description(parsed.role.Noun() + " secret"), "the node secret from which it was derived"}
		}
		if err != nil {
			return err
		}
		k := newKeySet(parsed)
		for _, old := range s.keys { // reuse unchanged keys, so that their connections stay open
			if old.nodeKeyHash == k.nodeKeyHash && old.callerCert.Leaf.Equal(k.callerCert.Leaf) {
				k = old
			}
		}
		updated = append(updated, k)
	}
	s.keys = updated
	for c, k := range s.openConns {
		if !slices.Contains(updated, k) {
			delete(s.openConns, c)
			c.raw.Close()
		}
	}
	return nil
}

func (s *Secrets) currentKeys() []*keySet {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys
}

// Connect implements [Credentials]. It sends this process's certificate only after the server has
// authenticated as a node of the cluster.
func (s *Secrets) Connect(ctx context.Context, conn net.Conn) (*Conn, error) {
	var matched *keySet
	all := s.currentKeys()
	cfg := baseTLSConfig()
	for _, k := range all {
		cfg.ServerName += k.sniLabel + "."
	}
	cfg.ServerName = strings.TrimSuffix(cfg.ServerName, ".") + domainSuffix
	cfg.InsecureSkipVerify = true // VerifyConnection compares the key instead
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		node := keyHash(sha256.Sum256(peerCertificate(state).RawSubjectPublicKeyInfo))
		i := slices.IndexFunc(all, func(k *keySet) bool { return k.nodeKeyHash == node })
		if i < 0 {
			return &DeniedError{"the server's key does not match the secret, so it is not a node of this cluster"}
		}
		matched = all[i]
		return nil
	}
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &matched.callerCert, nil }
	raw := &limitedConn{Conn: conn, remaining: maxHandshakeSize}
	c := tls.Client(raw, cfg)
	if err := raw.finishHandshake(c.HandshakeContext(ctx)); err != nil {
		conn.Close()
		return nil, err
	}
	return s.track(&Conn{Conn: c, raw: conn, peer: Peer{Role: Member}}, matched)
}

var errUnknownSecret = errors.New("the caller does not have this node's secret")

// Accept implements [Credentials], for credentials from [ForNode]. If the server name in the
// ClientHello identifies none of the node's secrets, Accept returns an error before doing any
// cryptography.
func (s *Secrets) Accept(conn net.Conn) (*Conn, error) {
	var matched *keySet
	cfg := baseTLSConfig()
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		names := strings.Split(strings.TrimSuffix(hello.ServerName, domainSuffix), ".")
		for _, k := range s.currentKeys() {
			if slices.Contains(names, k.sniLabel) {
				matched = k
				return k.serverConfig, nil
			}
		}
		return nil, errUnknownSecret
	}
	raw := &limitedConn{Conn: conn, remaining: maxHandshakeSize}
	c := tls.Server(raw, cfg)
	if err := c.Handshake(); err != nil {
		return nil, err
	}
	raw.remaining = -1
	return s.track(&Conn{Conn: c, raw: conn, peer: matched.identifyPeer(peerCertificate(c.ConnectionState()))}, matched)
}

// track registers a connection that k has authenticated, so that removing k closes it.
func (s *Secrets) track(c *Conn, k *keySet) (*Conn, error) {
	c.onClose = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.openConns, c)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.keys, k) {
		c.raw.Close()
		return nil, errors.New("the secret was replaced during the handshake")
	}
	s.openConns[c] = k
	return c, nil
}
