package transport

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/transport/secure"
)

// secretOf returns the credentials of a role, which follow from member.
func secretOf(t testing.TB, r secure.Role, member string) secure.Credentials {
	t.Helper()
	text := member
	var err error
	if r != secure.Member {
		text, err = secure.For(secure.Peer{Role: r}, member)
	}
	if err != nil {
		t.Fatal(err)
	}
	s, err := secure.ForClient(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func locked(t testing.TB, member string) *Mux {
	t.Helper()
	s, err := secure.ForNode(member)
	if err != nil {
		t.Fatal(err)
	}
	return listen(t, Config{Credentials: s})
}

// Only a proven member reaches raft and the link, and only the one that is meant.
func TestMux_TakesMembersOnly(t *testing.T) {
	noLeak(t)
	member := secure.New()
	m := locked(t, member)
	join(t, m, "b", nil)
	l := NewLink(m, LinkConfig{Cluster: "c1", ID: "b"})
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	for _, first := range []byte{raftMagic, linkMagic} {
		greet := func(r secure.Role, h hello) error {
			network := tlsNetwork{TCP(), secretOf(t, r, member)}
			conn, err := dialMember(ctx, network, nil, first, h, m.Addr().String())
			if err == nil {
				conn.Close()
			}
			return err
		}
		if err := greet(secure.Member, hello{"c1", "a", "b"}); err != nil {
			t.Errorf("%x: a member: %v", first, err)
		}
		for _, r := range []secure.Role{secure.Client, secure.Operator} {
			if refused, ok := errors.AsType[*HandshakeError](greet(r, hello{"c1", "a", "b"})); !ok || refused.Refusal != RefusedStranger {
				t.Errorf("%x: a %v got %v", first, r, refused)
			}
		}
		// A reflected connection, and one that was led to another member.
		for h, want := range map[hello]Refusal{{"c1", "b", "b"}: RefusedSelf, {"c1", "a", "c"}: RefusedNode} {
			if refused, ok := errors.AsType[*HandshakeError](greet(secure.Member, h)); !ok || refused.Refusal != want {
				t.Errorf("%x: %v got %v", first, h, refused)
			}
		}
	}
}

// Who does not encrypt hears so in the words of its protocol, and nothing is done for it.
func TestMux_TellsWhoDoesNotEncrypt(t *testing.T) {
	noLeak(t)
	m := locked(t, secure.New())
	for says, want := range map[string]string{
		"POST /raftlease.v1.LeaseService/Acquire HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}": "HTTP/1.1 400 Bad Request",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n":                            "have its secret",
		string(appendHello([]byte{raftMagic}, hello{"c1", "a", "b"})): string([]byte{raftMagic, byte(RefusedStranger)}),
		string(appendHello([]byte{linkMagic}, hello{"c1", "a", "b"})): string([]byte{raftMagic, byte(RefusedStranger)}),
	} {
		c := connect(t, m)
		say(t, c, []byte(says))
		if got, err := io.ReadAll(c); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%.20q got %q, %v", says, got, err)
		}
	}
}

func TestMux_TellsWhoEncryptsInVain(t *testing.T) {
	noLeak(t)
	m := listen(t, Config{})
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	_, err := tlsNetwork{TCP(), secretOf(t, secure.Member, secure.New())}.Dial(ctx, m.Addr().String())
	if denied, ok := errors.AsType[*secure.DeniedError](err); !ok || !strings.Contains(denied.Reason, "does not encrypt") {
		t.Errorf("got %v", err)
	}
}

// Those that keep silent within the handshake count as unknown, and make room.
func TestMux_SilenceWithinTheHandshake(t *testing.T) {
	noLeak(t)
	s, err := secure.ForNode(secure.New())
	if err != nil {
		t.Fatal(err)
	}
	m := listen(t, Config{Credentials: s, MaxUnknown: 2, HelloTimeout: limit})
	oldest := connect(t, m)
	say(t, oldest, []byte{tlsMagic, 3, 1})
	until(t, "the first on the list", func() bool { m.mu.Lock(); defer m.mu.Unlock(); return len(m.handshakes) == 1 })
	for range 2 {
		say(t, connect(t, m), []byte{tlsMagic, 3, 1})
	}
	ended(t, oldest)

	impatient := listen(t, Config{Credentials: s, HelloTimeout: 50 * time.Millisecond})
	c := connect(t, impatient)
	say(t, c, []byte{tlsMagic, 3, 1})
	ended(t, c)
}
