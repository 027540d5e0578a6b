package secure

import (
	"strings"
	"testing"
)

// During a rotation, any two processes that a rollout runs side by side can authenticate each other.
func TestSecrets_Rotation(t *testing.T) {
	before, after := fixedSecret(1), fixedSecret(2)
	both := after + "\n" + before
	for _, c := range []struct {
		caller, node string
		works        bool
	}{
		{before, both, true}, {both, before, true}, {both, both, true}, {after, both, true}, {both, after, true},
		{secretFor(t, Client, before), both, true}, {secretFor(t, Client, after), both, true},
		{before, after, false}, {after, before, false}, {secretFor(t, Client, before), after, false},
	} {
		m := handshake(t, callerCredentials(t, c.caller), nodeCredentials(t, c.node))
		if c.works {
			m.checkConnected(t, roleOf(t, c.caller))
		} else {
			m.checkDenied(t)
		}
	}
}

func roleOf(t testing.TB, text string) Role {
	t.Helper()
	s, err := parseSecret(strings.Fields(text)[0])
	if err != nil {
		t.Fatal(err)
	}
	return s.role
}

func TestSecrets_Set(t *testing.T) {
	before, after := fixedSecret(1), fixedSecret(2)
	from, to := callerCredentials(t, before), nodeCredentials(t, before)
	old := handshake(t, from, to)
	old.checkConnected(t, Member)
	set := func(s *Secrets, text string) {
		t.Helper()
		if err := s.Set(text); err != nil {
			t.Fatal(err)
		}
	}
	t.Run("adds a secret and closes no connection", func(t *testing.T) {
		set(to, after+" "+before)
		set(from, after+" "+before)
		old.checkConnected(t, Member)
	})
	fresh := handshake(t, from, to)
	fresh.checkConnected(t, Member)
	t.Run("keeps all secrets when a new one is invalid", func(t *testing.T) {
		if err := to.Set(after[:30]); err == nil {
			t.Error("Set accepted a truncated secret")
		}
		old.checkConnected(t, Member)
	})
	t.Run("closes only the connections of a removed secret", func(t *testing.T) {
		set(to, after)
		if !isClosedByPeer(old.caller) {
			t.Error("a connection with the old secret is still open")
		}
		fresh.checkConnected(t, Member)
	})
	t.Run("closes the caller's side too", func(t *testing.T) {
		m := handshake(t, callerCredentials(t, after), to)
		from := m.caller
		set(to, before)
		if !isClosedByPeer(from) {
			t.Error("the connection is still open")
		}
	})
}

func TestSecrets_UntracksClosedConnections(t *testing.T) {
	from, to := callerCredentials(t, fixedSecret(1)), nodeCredentials(t, fixedSecret(1))
	m := handshake(t, from, to)
	m.checkConnected(t, Member)
	m.caller.Close()
	m.node.Close()
	if len(from.openConns)+len(to.openConns) > 0 {
		t.Errorf("%d and %d connections are remembered", len(from.openConns), len(to.openConns))
	}
}
