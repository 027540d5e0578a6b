package secure

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
)

func nameFor(t testing.TB, name, text string) secret {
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
		m := meet(t, caller(t, nameFor(t, name, known(1)).text()), node(t, known(2)+" "+known(1)))
		m.talks(t, Client)
		if got := m.node.Peer().Name; got != name {
			t.Errorf("%s is known as %q", name, got)
		}
	}
	for _, p := range []Peer{{Role: Client, Name: "Billing"}, {Role: Client, Name: "a b"}, {Role: Client, Name: strings.Repeat("x", 41)}, {Role: Operator, Name: "x"}} {
		if text, err := For(p, known(1)); err == nil {
			t.Errorf("%s gets %s", p.Noun(), text)
		}
	}
}

// Nobody speaks as another client, whatever is written into a secret or a certificate.
func TestSecrets_NobodyHasTheNameOfAnother(t *testing.T) {
	own := nameFor(t, "reports", known(1))
	nodes, err := parseSecret(known(1))
	if err != nil {
		t.Fatal(err)
	}
	renamed := own
	renamed.name = "billing" // with a checksum that is right
	further := own.deriveFor(Client, "billing")
	further.nodeKeyHash = own.nodeKeyHash
	elsewhere := nameFor(t, "billing", known(2))
	elsewhere.nodeKeyHash = own.nodeKeyHash
	for what, s := range map[string]secret{
		"a secret that was renamed": renamed, "one that was made from that of another client": further,
		"that name in another cluster": elsewhere,
		"the secret without a name":    {role: Client, name: "billing", seed: nodes.deriveFor(Client, "").seed, nodeKeyHash: own.nodeKeyHash},
		"that of an operator":          {role: Client, name: "billing", seed: nodes.deriveFor(Operator, "").seed, nodeKeyHash: own.nodeKeyHash},
	} {
		if m := meet(t, caller(t, s.text()), node(t, known(1))); m.nodeErr != nil || m.node.Peer().Name != "" {
			t.Errorf("with %s it is %s, %v", what, m.node.Peer().Noun(), m.nodeErr)
		}
	}
	t.Run("with the certificate of the other", func(t *testing.T) {
		stolen := newKeySet(nameFor(t, "billing", known(1))).callerCert
		stolen.PrivateKey = own.callerKey()
		from := caller(t, own.text())
		from.keys[0].callerCert = stolen
		if m := meet(t, from, node(t, known(1))); m.nodeErr == nil {
			t.Errorf("it is %s", m.node.Peer().Noun())
		}
	})
}

// So do other programs, such as curl.
func TestPEM_Names(t *testing.T) {
	name, file, err := PEM(Peer{Role: Client, Name: "billing"}, known(1))
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(file)
	dialled, accepted := wire(t)
	go func() {
		_ = tls.Client(dialled, &tls.Config{RootCAs: roots, ServerName: name, Certificates: []tls.Certificate{pair}}).Handshake() // the node's end tells
	}()
	if c, err := node(t, known(1)).Accept(accepted); err != nil || c.Peer() != (Peer{Role: Client, Name: "billing"}) {
		t.Errorf("got %+v, %v", c, err)
	}
}

// A process that gets the secret of another name calls by that from then on.
func TestSecrets_SetAnotherName(t *testing.T) {
	from, to := caller(t, nameFor(t, "reports", known(1)).text()), node(t, known(1))
	old := meet(t, from, to)
	if err := from.Set(nameFor(t, "billing", known(1)).text()); err != nil {
		t.Fatal(err)
	}
	if !closed(old.node) {
		t.Error("the connection under the old name goes on")
	}
	if got := meet(t, from, to).node.Peer().Name; got != "billing" {
		t.Errorf("it is %q", got)
	}
}

func TestCertificates_Names(t *testing.T) {
	a := newAuthority(t)
	node := with(t, a.config(service))
	for _, c := range []struct {
		dns  []string
		role Role
		name string
	}{
		{[]string{"billing.client." + service}, Client, "billing"},
		{[]string{"Billing.Client." + service}, Client, "billing"},
		{[]string{"client." + service, "eu.billing.client." + service}, Client, "eu.billing"},
		{[]string{"client." + service}, Client, ""},
		{[]string{"billing.client." + service, service}, Member, ""},
		{[]string{"*.client." + service}, Stranger, ""},
		{[]string{"billing.operator." + service}, Stranger, ""},
	} {
		m := meet(t, with(t, a.config(c.dns...)), node)
		m.talks(t, c.role)
		if got := m.node.Peer().Name; got != c.name {
			t.Errorf("%v is %q, want %q", c.dns, got, c.name)
		}
	}
	t.Run("of another authority", func(t *testing.T) {
		cfg := newAuthority(t).config("billing.client." + service)
		cfg.RootCAs = a.config().RootCAs
		if m := meet(t, with(t, cfg), node); m.node.Peer().Name != "" || m.node.Peer().Role != Stranger {
			t.Errorf("it is %s", m.node.Peer().Noun())
		}
	})
	t.Run("that its authority may not give", func(t *testing.T) {
		narrow := a.issue(&x509.Certificate{IsCA: true, KeyUsage: x509.KeyUsageCertSign, PermittedDNSDomains: []string{"other.example"}})
		below := &authority{t: t, cert: narrow.Leaf, key: narrow.PrivateKey.(*ecdsa.PrivateKey)}
		cfg := below.config("billing.client." + service)
		cfg.RootCAs = a.config().RootCAs
		cfg.Certificates[0].Certificate = append(cfg.Certificates[0].Certificate, narrow.Certificate[0])
		meet(t, with(t, cfg), node).talks(t, Stranger)
	})
}
