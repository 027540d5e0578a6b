package transport

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
)

var someHello = hello{cluster: "c1", from: "a", to: "b"}

func TestHello_RoundTrip(t *testing.T) {
	long := strings.Repeat("x", maxFieldSize)
	for _, want := range []hello{someHello, {long, long, long}, {"\x00", "é", "a@b"}} {
		b := appendHello([]byte{raftMagic}, want)
		if b[0] != raftMagic {
			t.Fatalf("got first byte %#x, want %#x", b[0], raftMagic)
		}
		r := bytes.NewReader(append(b[1:], "raft"...))
		got, err := readHello(r)
		if err != nil || got != want {
			t.Errorf("got %+v and %v, want %+v", got, err, want)
		}
		if rest, _ := io.ReadAll(r); string(rest) != "raft" {
			t.Errorf("got %q left for raft, want all that follows", rest)
		}
	}
}

func TestHello_Validate(t *testing.T) {
	long := strings.Repeat("x", maxFieldSize+1)
	for field, h := range map[string]hello{
		"cluster id": {"", "a", "b"}, "own id": {"c", long, "b"}, "peer id": {"c", "a", ""},
	} {
		if err := h.validate(); err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("got %v, want an error that names %s", err, field)
		}
	}
}

func TestReadHello_Refuses(t *testing.T) {
	good := appendHello([]byte{raftMagic}, someHello)[1:]
	t.Run("every truncation", func(t *testing.T) {
		for n := range good {
			if h, err := readHello(bytes.NewReader(good[:n])); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("%d bytes: got %+v and %v, want an EOF error", n, h, err)
			}
		}
	})
	t.Run("another version, without reading further", func(t *testing.T) {
		r := bytes.NewReader(append([]byte{handshakeVersion + 1}, good[1:]...))
		if _, err := readHello(r); !errors.Is(err, errUnknownVersion) {
			t.Errorf("got %v, want errVersion", err)
		}
		if r.Len() != len(good)-1 {
			t.Errorf("got %d bytes left, want %d", r.Len(), len(good)-1)
		}
	})
	t.Run("an empty field", func(t *testing.T) {
		for _, h := range []hello{{"", "a", "b"}, {"c", "", "b"}, {"c", "a", ""}} {
			if _, err := readHello(bytes.NewReader(appendHello([]byte{raftMagic}, h)[1:])); err == nil {
				t.Errorf("%+v was accepted", h)
			}
		}
	})
}

func TestCheckHello(t *testing.T) {
	for _, c := range []struct {
		name        string
		h           hello
		cluster, id string
		want        Refusal
		wantText    string
	}{
		{"the intended node accepts", hello{"c1", "a", "b"}, "c1", "b", accepted, ""},
		{"a node without a cluster refuses", hello{"c1", "a", "b"}, "", "", RefusedNotFormed, "not in a cluster"},
		{"a node of another cluster refuses", hello{"c2", "a", "b"}, "c1", "b", RefusedCluster, `"c1"`},
		{"another node refuses", hello{"c1", "a", "b"}, "c1", "d", RefusedNode, `"d"`},
		{"the dialer itself refuses", hello{"c1", "a", "b"}, "c1", "a", RefusedSelf, `"a" itself`},
		{"the intended node refuses if it has the dialer's ID", hello{"c1", "a", "a"}, "c1", "a", RefusedSelf, `"a" itself`},
		{"a cluster mismatch is reported first", hello{"c2", "a", "a"}, "c1", "a", RefusedCluster, `"c1"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			refusal, reason := checkHello(c.h, c.cluster, c.id)
			if refusal != c.want || !strings.Contains(reason, c.wantText) {
				t.Errorf("got %d %q, want %d and a text with %q", refusal, reason, c.want, c.wantText)
			}
		})
	}
}

// The numbers are part of the wire format.
func TestRefusal_Numbers(t *testing.T) {
	got := []Refusal{accepted, RefusedNotFormed, RefusedCluster, RefusedNode, RefusedSelf, RefusedVersion, RefusedHello, RefusedNotSpoken}
	for want, r := range got {
		if int(r) != want {
			t.Errorf("got number %d, want %d", r, want)
		}
	}
}

func TestReply_RoundTrip(t *testing.T) {
	long := strings.Repeat("x", maxFieldSize)
	for _, c := range []struct {
		refusal      Refusal
		reason, want string
	}{
		{accepted, "", ""},
		{RefusedCluster, "this is a member of another", "this is a member of another"},
		{RefusedNode, long + "cut", long},
		{RefusedNode, long[1:] + "é", long[1:]}, // no truncated character
		{firstUnusedRefusal + 9, "news", "news"},
		{firstUnusedRefusal + 9, "", "refusal 18"},
	} {
		r := bytes.NewReader(append(appendReply(nil, c.refusal, c.reason), "raft"...))
		refusal, reason, err := readReply(r)
		if err != nil || refusal != c.refusal || reason != c.want {
			t.Errorf("got %d %q %v, want %d %q", refusal, reason, err, c.refusal, c.want)
		}
		if rest, _ := io.ReadAll(r); string(rest) != "raft" {
			t.Errorf("got %q left for raft, want all that follows", rest)
		}
	}
}

func TestReadReply_Refuses(t *testing.T) {
	t.Run("every truncation", func(t *testing.T) {
		good := appendReply(nil, RefusedNode, "why")
		for n := range good {
			if _, _, err := readReply(bytes.NewReader(good[:n])); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("%d bytes: got %v, want an EOF error", n, err)
			}
		}
	})
	t.Run("a response from another kind of server", func(t *testing.T) {
		refusal, reason, err := readReply(strings.NewReader("HTTP/1.1 400 Bad Request\r\n"))
		if refusal != RefusedNotSpoken || reason == "" || err != nil {
			t.Errorf("got %d %q %v, want %d with a reason", refusal, reason, err, RefusedNotSpoken)
		}
	})
}

func FuzzReadHello(f *testing.F) {
	f.Add(appendHello([]byte{raftMagic}, someHello)[1:])
	f.Add([]byte{handshakeVersion + 1})
	f.Add([]byte{handshakeVersion, 1, 'c', 255})
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bytes.NewReader(b)
		h, err := readHello(r)
		if err != nil {
			return
		}
		if err := h.validate(); err != nil {
			t.Fatalf("read %+v, which is refused: %v", h, err)
		}
		if used := b[:len(b)-r.Len()]; !bytes.Equal(appendHello([]byte{raftMagic}, h)[1:], used) {
			t.Fatalf("read %+v from %x, which is not how it is sent", h, used)
		}
	})
}

func FuzzReadReply(f *testing.F) {
	f.Add(appendReply(nil, accepted, ""))
	f.Add(appendReply(nil, RefusedNode, "why"))
	f.Add([]byte{raftMagic, 200, 0})
	f.Add([]byte("HTTP/1.1 400"))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bytes.NewReader(b)
		refusal, reason, err := readReply(r)
		if err != nil {
			return
		}
		if refusal == accepted && (b[0] != raftMagic || b[1] != 0) {
			t.Fatalf("%x was read as an acceptance", b)
		}
		if refusal != accepted && refusal < firstUnusedRefusal && b[0] == raftMagic {
			if used := b[:len(b)-r.Len()]; !bytes.Equal(appendReply(nil, refusal, reason), used) && len(reason) > 0 {
				t.Fatalf("read %d %q from %x, which is not how it is sent", refusal, reason, used)
			}
		}
	})
}
