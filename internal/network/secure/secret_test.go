package secure

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"testing"
)

// Different builds interoperate through these bytes, and curl is configured to expect them. They must never change
// for this format of secrets.
func TestSecret_KnownAnswers(t *testing.T) {
	s, err := parseSecret("raftlease-secret-AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQHi4voP")
	if err != nil {
		t.Fatalf("%v; the text is %s", err, fixedSecret(1))
	}
	k := newKeySet(s)
	sum := func(b []byte) string {
		h := sha256.Sum256(b)
		return hex.EncodeToString(h[:])
	}
	for _, c := range []struct{ what, got, want string }{
		{"key of nodes", hex.EncodeToString(k.nodeKeyHash[:]), "65fb0f6d78b6013ed02997ad97265d4d969c8327c0c0bf0c4205de1860dd444a"},
		{"name of nodes", k.sniLabel, "65fb0f6d78b6013e"},
		{"certificate of nodes", sum(k.serverConfig.Certificates[0].Certificate[0]), "ad3b5bff4dda6bf6d1d0fd3d49e57672285b4df4954655c226c23f8bcb346c68"},
		{"secret of clients", s.deriveFor(Client, "").text(), "raftlease-client-YmMg0uXBlmk-GhDydaGReFkA1i4uh_rUwpq_e88z8Tdl-w9teLYBPtApl62XJl1NlpyDJ8DAvwxCBd4YYN1ESnWBimk"},
		{"secret of operators", s.deriveFor(Operator, "").text(), "raftlease-operator-gkKeeN93gwNQEnkdr9C0IE_uu1Ixei3xUyvgbd2q5eRl-w9teLYBPtApl62XJl1NlpyDJ8DAvwxCBd4YYN1ESoGl2mo"},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %s, want %s", c.what, c.got, c.want)
		}
	}
}

func TestNew_ReturnsDistinctSecrets(t *testing.T) {
	a, b := New(), New()
	if a == b {
		t.Errorf("twice %s", a)
	}
	for _, text := range []string{a, b, secretFor(t, Client, a), secretFor(t, Operator, a)} {
		if s, err := parseSecret(text); err != nil || s.text() != text {
			t.Errorf("%s is read as %s, %v", text, s.text(), err)
		}
	}
}

// Only generated secrets are accepted, because an attacker that records a connection could guess a password offline.
func TestParseSecret_RejectsMalformedText(t *testing.T) {
	member, client := fixedSecret(1), secretFor(t, Client, fixedSecret(1))
	for _, text := range []string{
		"", "correct horse battery staple", strings.Repeat("ab", 32), "raftlease-secret-", "raftlease-secret-hunter2",
		member[:len(member)-1], member + "A", strings.ToUpper(member), strings.Replace(member, "AQ", "AR", 1),
		member + "=", client[:len(client)-1] + string(client[len(client)-1]+1), // the same bytes in another encoding
		strings.Replace(client, "client", "secret", 1), strings.Replace(client, "client", "operator", 1),
	} {
		_, err := parseSecret(text)
		if err == nil {
			t.Errorf("%q is accepted as a secret", text)
		} else if len(text) > 20 && strings.Contains(err.Error(), text[17:]) {
			t.Errorf("the error shows the secret: %v", err)
		}
	}
}

func TestParseSecret_NamesThePublicPackage(t *testing.T) {
	if _, err := parseSecret("hunter2"); err == nil || !strings.Contains(err.Error(), "(package transport/secure)") {
		t.Errorf("error %v, want the package that a service can import", err)
	}
}

func TestFor_RequiresNodeSecret(t *testing.T) {
	member := fixedSecret(1)
	for _, r := range []Role{Client, Operator} {
		if text, err := For(Peer{Role: r}, secretFor(t, Client, member)); err == nil {
			t.Errorf("a client's secret gives one for a %v: %s", r, text)
		}
	}
	if text, err := For(Peer{Role: Member}, member); err == nil {
		t.Errorf("got %s", text)
	}
}

func TestForNode_RejectsUnusableSecrets(t *testing.T) {
	member := fixedSecret(1)
	for what, text := range map[string]string{
		"nothing": " \n", "a client's": secretFor(t, Client, member), "an operator's": secretFor(t, Operator, member),
		"three": fixedSecret(1) + " " + fixedSecret(2) + " " + fixedSecret(3), "one that is cut": member + " " + member[:30],
	} {
		if _, err := ForNode(text); err == nil {
			t.Errorf("%s is accepted", what)
		} else {
			t.Log(err)
		}
	}
}
