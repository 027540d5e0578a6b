package secure

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
)

func namedSecret(t testing.TB, name, text string) secret {
	t.Helper()
	made, err := For(Peer{Role: Client, Name: name}, text)
	if err != nil {
		t.Fatal(err)
	}
	s, err := parseSecret(made)
	if err != nil || s.text() != made || s.name != name {
		t.Fatalf("%s is read as %s, %v", made, s.text(), err)
	}
	return s
}

func TestSecrets_Names(t *testing.T) {
	for _, name := range []string{"billing", "a.b-c_1", strings.Repeat("x", 40)} {
		m := handshake(t, callerCredentials(t, namedSecret(t, name, fixedSecret(1)).text()), nodeCredentials(t, fixedSecret(2)+" "+fixedSecret(1)))
		m.checkConnected(t, Client)
		if got := m.node.Peer().Name; got != name {
			t.Errorf("%s is known as %q", name, got)
		}
	}
	for _, p := range []Peer{{Role: Client, Name: "Billing"}, {Role: Client, Name: "a b"}, {Role: Client, Name: strings.Repeat("x", 41)}, {Role: Operator, Name: "x"}} {
		if text, err := For(p, fixedSecret(1)); err == nil {
			t.Errorf("%s gets %s", p.Noun(), text)
		}
	}
}

// No client can impersonate another, whatever it writes into a secret or a certificate.
func TestSecrets_ClientCannotImpersonateAnother(t *testing.T) {
	own := namedSecret(t, "reports", fixedSecret(1))
	nodes, err := parseSecret(fixedSecret(1))
	if err != nil {
		t.Fatal(err)
	}
	renamed := own
	renamed.name = "billing" // the method text recomputes the checksum, so the secret still parses
	further := own.deriveFor(Client, "billing")
	further.nodeKeyHash = own.nodeKeyHash
	elsewhere := namedSecret(t, "billing", fixedSecret(2))
	elsewhere.nodeKeyHash = own.nodeKeyHash
	for what, s := range map[string]secret{
		"a secret that was renamed": renamed, "one that was made from that of another client": further,
		"that name in another cluster": elsewhere,
		"the secret without a name":    {role: Client, name: "billing", seed: nodes.deriveFor(Client, "").seed, nodeKeyHash: own.nodeKeyHash},
		"that of an operator":          {role: Client, name: "billing", seed: nodes.deriveFor(Operator, "").seed, nodeKeyHash: own.nodeKeyHash},
	} {
		if m := handshake(t, callerCredentials(t, s.text()), nodeCredentials(t, fixedSecret(1))); m.nodeErr != nil || m.node.Peer().Name != "" {
			t.Errorf("with %s it is %s, %v", what, m.node.Peer().Noun(), m.nodeErr)
		}
	}
	t.Run("with the certificate of the other", func(t *testing.T) {
		stolen := newKeySet(namedSecret(t, "billing", fixedSecret(1))).callerCert
		stolen.PrivateKey = own.callerKey()
		from := callerCredentials(t, own.text())
		from.keys[0].callerCert = stolen
		if m := handshake(t, from, nodeCredentials(t, fixedSecret(1))); m.nodeErr == nil {
			t.Errorf("the caller is %s", m.node.Peer().Noun())
		}
	})
}

// Other TLS clients, such as curl, are identified by name too.
func TestPEM_Names(t *testing.T) {
	name, file, err := PEM(Peer{Role: Client, Name: "billing"}, fixedSecret(1))
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(file)
	dialed, accepted := tcpPair(t)
	go func() {
		_ = tls.Client(dialed, &tls.Config{RootCAs: roots, ServerName: name, Certificates: []tls.Certificate{pair}}).Handshake() // the test checks the node's side
	}()
	if c, err := nodeCredentials(t, fixedSecret(1)).Accept(accepted); err != nil || c.Peer() != (Peer{Role: Client, Name: "billing"}) {
		t.Errorf("got %+v, %v", c, err)
	}
}

// After Set gives a client the secret of another client name, its calls authenticate with the new name.
func TestSecrets_SetAnotherName(t *testing.T) {
	from, to := callerCredentials(t, namedSecret(t, "reports", fixedSecret(1)).text()), nodeCredentials(t, fixedSecret(1))
	old := handshake(t, from, to)
	if err := from.Set(namedSecret(t, "billing", fixedSecret(1)).text()); err != nil {
		t.Fatal(err)
	}
	if !isClosedByPeer(old.node) {
		t.Error("the connection under the old name is still open")
	}
	if got := handshake(t, from, to).node.Peer().Name; got != "billing" {
		t.Errorf("the caller's name is %q", got)
	}
}

func TestCertificates_Names(t *testing.T) {
	a := newAuthority(t)
	node := newCertificates(t, a.config(serverName))
	for _, c := range []struct {
		dns  []string
		role Role
		name string
	}{
		{[]string{"billing.client." + serverName}, Client, "billing"},
		{[]string{"Billing.Client." + serverName}, Client, "billing"},
		{[]string{"client." + serverName, "eu.billing.client." + serverName}, Client, "eu.billing"},
		{[]string{"client." + serverName}, Client, ""},
		{[]string{"billing.client." + serverName, serverName}, Member, ""},
		{[]string{"*.client." + serverName}, Stranger, ""},
		{[]string{"billing.operator." + serverName}, Stranger, ""},
	} {
		m := handshake(t, newCertificates(t, a.config(c.dns...)), node)
		m.checkConnected(t, c.role)
		if got := m.node.Peer().Name; got != c.name {
			t.Errorf("%v is %q, want %q", c.dns, got, c.name)
		}
	}
	t.Run("of another authority", func(t *testing.T) {
		cfg := newAuthority(t).config("billing.client." + serverName)
		cfg.RootCAs = a.config().RootCAs
		if m := handshake(t, newCertificates(t, cfg), node); m.node.Peer().Name != "" || m.node.Peer().Role != Stranger {
			t.Errorf("the caller is %s", m.node.Peer().Noun())
		}
	})
	t.Run("outside its CA's name constraints", func(t *testing.T) {
		narrow := a.issue(&x509.Certificate{IsCA: true, KeyUsage: x509.KeyUsageCertSign, PermittedDNSDomains: []string{"other.example"}})
		below := &authority{t: t, cert: narrow.Leaf, key: narrow.PrivateKey.(*ecdsa.PrivateKey)}
		cfg := below.config("billing.client." + serverName)
		cfg.RootCAs = a.config().RootCAs
		cfg.Certificates[0].Certificate = append(cfg.Certificates[0].Certificate, narrow.Certificate[0])
		handshake(t, newCertificates(t, cfg), node).checkConnected(t, Stranger)
	})
}
