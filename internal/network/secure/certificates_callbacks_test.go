package secure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"testing"
)

// A callback that reads only the caller's own certificate also decides whether the handshake succeeds.
func TestCallbacks_SeePresentedCertificates(t *testing.T) {
	a := newAuthority(t)
	good, bad := a.config(), a.config("operator."+serverName)
	good.Certificates[0] = a.issue(&x509.Certificate{DNSNames: []string{"operator." + serverName}, URIs: []*url.URL{{Scheme: "spiffe", Host: "example", Path: "/ops"}}})
	pin, uri := a.config(serverName), a.config(serverName)
	pin.VerifyPeerCertificate = func(raw [][]byte, _ [][]*x509.Certificate) error {
		if len(raw) == 0 || !bytes.Equal(raw[0], good.Certificates[0].Certificate[0]) {
			return errors.New("private detail")
		}
		return nil
	}
	uri.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 || len(s.PeerCertificates[0].URIs) == 0 {
			return errors.New("private detail")
		}
		return nil
	}
	for name, cfg := range map[string]*tls.Config{"pin": pin, "uri": uri} {
		handshake(t, newCertificates(t, good), newCertificates(t, cfg)).checkConnected(t, Operator)
		if m := handshake(t, newCertificates(t, bad), newCertificates(t, cfg)); m.nodeErr == nil {
			t.Errorf("%s: the rejected caller is connected, as %q", name, m.node.Peer().Noun())
		}
	}
}

// A caller with a session cache never resumes, so both callbacks run once for each connection.
func TestCallbacks_RunOncePerConnection(t *testing.T) {
	a := newAuthority(t)
	cfg, caller, calls := a.config(serverName), a.config("operator."+serverName), 0
	cfg.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error { calls++; return nil }
	cfg.VerifyConnection = func(tls.ConnectionState) error { calls++; return nil }
	cfg.SetSessionTicketKeys([][32]byte{{1}})
	caller.ClientSessionCache = tls.NewLRUClientSessionCache(4)
	node := newCertificates(t, cfg)
	for i := range 3 {
		dialed, accepted := tcpPair(t)
		c, done := tls.Client(dialed, caller), make(chan struct{})
		go func() { c.Read(make([]byte, 1)); close(done) }()
		conn, err := node.Accept(accepted)
		if err != nil {
			t.Fatal(err)
		}
		conn.Write([]byte{0})
		if <-done; c.ConnectionState().DidResume || calls != 2*(i+1) {
			t.Errorf("connection %d: resumed %t, %d calls", i, c.ConnectionState().DidResume, calls)
		}
	}
}

// The callbacks are written for RequireAndVerifyClientCert, as in any Go server with mutual TLS.
func TestCallbacks_SeeVerifiedChains(t *testing.T) {
	a := newAuthority(t)
	revoked, valid := a.config("operator."+serverName), a.config("operator."+serverName)
	check := func(chains [][]*x509.Certificate) error {
		for _, chain := range chains {
			if chain[0].Equal(revoked.Certificates[0].Leaf) {
				return errors.New("revoked")
			}
		}
		return nil
	}
	byConnection, byPeer := a.config(serverName), a.config(serverName)
	byConnection.VerifyConnection = func(s tls.ConnectionState) error { return check(s.VerifiedChains) }
	byPeer.VerifyPeerCertificate = func(_ [][]byte, chains [][]*x509.Certificate) error { return check(chains) }
	for name, cfg := range map[string]*tls.Config{"VerifyConnection": byConnection, "VerifyPeerCertificate": byPeer} {
		cfg.ClientAuth, cfg.ClientCAs = tls.RequireAndVerifyClientCert, cfg.RootCAs
		dialed, accepted := tcpPair(t)
		go tls.Client(dialed, revoked).Handshake()
		if err := tls.Server(accepted, cfg).Handshake(); err == nil || err.Error() != "revoked" {
			t.Fatalf("%s: the control, crypto/tls, returns %v", name, err)
		}
		handshake(t, newCertificates(t, valid), newCertificates(t, cfg)).checkConnected(t, Operator)
		if m := handshake(t, newCertificates(t, revoked), newCertificates(t, cfg)); m.nodeErr == nil {
			t.Errorf("%s: a revoked certificate is %s", name, m.node.Peer().Noun())
		}
	}
}

func TestCallbacks_CallerWithoutCertificate(t *testing.T) {
	cfg := newAuthority(t).config(serverName)
	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	cfg.VerifyConnection = func(s tls.ConnectionState) error { _ = s.PeerCertificates[0]; return nil }
	dialed, accepted := tcpPair(t)
	go tls.Client(dialed, &tls.Config{ServerName: serverName, RootCAs: cfg.RootCAs}).Handshake()
	conn, err := newCertificates(t, cfg).Accept(accepted)
	if err != nil || conn.Peer().Role != Stranger {
		t.Errorf("got %v, %v; want an unauthenticated peer", conn, err)
	}
}

func TestCallbacks_UntrustedCertificate(t *testing.T) {
	cfg, caller := newAuthority(t).config(serverName), newAuthority(t).config("operator."+serverName)
	caller.RootCAs = cfg.RootCAs
	cfg.VerifyConnection = func(s tls.ConnectionState) error { _ = s.VerifiedChains[0]; return nil }
	m := handshake(t, newCertificates(t, caller), newCertificates(t, cfg))
	if m.nodeErr != nil || m.node.Peer().Role != Stranger {
		t.Errorf("got %v, %v; want an unauthenticated peer", m.node, m.nodeErr)
	}
}
