package secure

import (
	"strings"
	"testing"
)

// While one secret replaces the other, any two processes understand each other that a
// rollout puts side by side.
func TestSecrets_Rotation(t *testing.T) {
	before, after := known(1), known(2)
	both := after + "\n" + before
	for _, c := range []struct {
		caller, node string
		works        bool
	}{
		{before, both, true}, {both, before, true}, {both, both, true}, {after, both, true}, {both, after, true},
		{forRole(t, Client, before), both, true}, {forRole(t, Client, after), both, true},
		{before, after, false}, {after, before, false}, {forRole(t, Client, before), after, false},
	} {
		m := meet(t, caller(t, c.caller), node(t, c.node))
		if c.works {
			m.talks(t, newRole(t, c.caller))
		} else {
			m.denied(t)
		}
	}
}

func newRole(t testing.TB, text string) Role {
	t.Helper()
	s, err := parseSecret(strings.Fields(text)[0])
	if err != nil {
		t.Fatal(err)
	}
	return s.role
}

func TestSecrets_Set(t *testing.T) {
	before, after := known(1), known(2)
	from, to := caller(t, before), node(t, before)
	old := meet(t, from, to)
	old.talks(t, Member)
	set := func(s *Secrets, text string) {
		t.Helper()
		if err := s.Set(text); err != nil {
			t.Fatal(err)
		}
	}
	t.Run("adds one and ends nothing", func(t *testing.T) {
		set(to, after+" "+before)
		set(from, after+" "+before)
		old.talks(t, Member)
	})
	fresh := meet(t, from, to)
	fresh.talks(t, Member)
	t.Run("keeps all when a new one is wrong", func(t *testing.T) {
		if err := to.Set(after[:30]); err == nil {
			t.Error("taken")
		}
		old.talks(t, Member)
	})
	t.Run("ends what rests on the one that goes, and nothing else", func(t *testing.T) {
		set(to, after)
		if !closed(old.caller) {
			t.Error("a connection goes on with the old secret")
		}
		fresh.talks(t, Member)
	})
	t.Run("ends it on the caller's side, too", func(t *testing.T) {
		m := meet(t, caller(t, after), to)
		from := m.caller
		set(to, before)
		if !closed(from) {
			t.Error("it goes on")
		}
	})
}

func TestSecrets_ForgetWhatIsClosed(t *testing.T) {
	from, to := caller(t, known(1)), node(t, known(1))
	m := meet(t, from, to)
	m.talks(t, Member)
	m.caller.Close()
	m.node.Close()
	if len(from.open)+len(to.open) > 0 {
		t.Errorf("%d and %d connections are remembered", len(from.open), len(to.open))
	}
}
