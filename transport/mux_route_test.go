package transport

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// warningRecorder is a logger that records its warnings.
type warningRecorder struct {
	hclog.Logger
	messages chan string
}

func newWarningRecorder() warningRecorder {
	return warningRecorder{hclog.NewNullLogger(), make(chan string, 100)}
}

func (w warningRecorder) Warn(text string, _ ...any) { w.messages <- text }

func TestMux_WarnsOnceOfRefusedHandshakes(t *testing.T) {
	log := newWarningRecorder()
	m := listen(t, Config{Logger: log})
	checkRefused := func(h hello, want int) {
		t.Helper()
		c := connect(t, m)
		mustWrite(t, c, appendHello([]byte{raftMagic}, h))
		if refusal, reason := mustReadReply(t, c); refusal == accepted || len(log.messages) != want {
			t.Errorf("%v: got %q and %d warnings, want a refusal and %d", h, reason, len(log.messages), want)
		}
	}
	checkRefused(hello{"c1", "a", "b"}, 0)
	joinCluster(t, m, "b", nil)
	checkRefused(hello{"c1", "a", "former"}, 0)
	checkRefused(hello{"c2", "a", "b"}, 1)
	checkRefused(hello{"c2", "a", "b"}, 1)
}

func TestMux_BothProtocolsOnOnePort(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{})
	joinCluster(t, m, "b", nil)
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path) })}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(m.HTTP()) }()
	t.Cleanup(func() {
		srv.Close()
		<-served
	})

	raftConn := connect(t, m)
	mustWrite(t, raftConn, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
	if refusal, reason := mustReadReply(t, raftConn); refusal != accepted {
		t.Errorf("raft: got refusal %d %q, want none", refusal, reason)
	}
	web := connect(t, m)
	fmt.Fprint(web, "GET /here HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
	res, err := http.ReadResponse(bufio.NewReader(web), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if b, _ := io.ReadAll(res.Body); string(b) != "/here" {
		t.Errorf("HTTP: got %q, want /here", b)
	}

	// Closing the HTTP listener does not affect Raft.
	srv.Close()
	late := connect(t, m)
	mustWrite(t, late, []byte("GET"))
	awaitClosed(t, late)
	again := connect(t, m)
	mustWrite(t, again, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
	if refusal, _ := mustReadReply(t, again); refusal != accepted {
		t.Errorf("raft after HTTP was closed: got refusal %d, want none", refusal)
	}
}

func TestMux_RefusalsGiveReason(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{})
	valid := hello{"c1", "a", "b"}
	check := func(t *testing.T, input []byte, want Refusal, wantText string) {
		t.Helper()
		c := connect(t, m)
		mustWrite(t, c, input)
		if refusal, reason := mustReadReply(t, c); refusal != want || !strings.Contains(reason, wantText) {
			t.Errorf("got %d %q, want %d and a text with %q", refusal, reason, want, wantText)
		}
		if want != accepted {
			awaitClosed(t, c)
		}
	}
	t.Run("before NewRaft", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, valid), RefusedNotFormed, "not in a cluster yet")
	})
	r := joinCluster(t, m, "b", nil)
	t.Run("another cluster", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, hello{"c2", "a", "b"}), RefusedCluster, `"c1"`)
	})
	t.Run("another node", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, hello{"c1", "a", "d"}), RefusedNode, `"b"`)
	})
	t.Run("itself", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, hello{"c1", "b", "d"}), RefusedSelf, `"b" itself`)
	})
	t.Run("another version", func(t *testing.T) { check(t, []byte{raftMagic, 99}, RefusedVersion, "99") })
	t.Run("an empty id", func(t *testing.T) {
		check(t, appendHello([]byte{raftMagic}, hello{"c1", "", "b"}), RefusedHello, "own id")
	})
	t.Run("but not a valid hello", func(t *testing.T) { check(t, appendHello([]byte{raftMagic}, valid), accepted, "") })
	t.Run("after Close of raft", func(t *testing.T) {
		open := connect(t, m)
		mustWrite(t, open, appendHello([]byte{raftMagic}, valid))
		mustReadReply(t, open)
		if err := r.Close(); err != nil {
			t.Error(err)
		}
		awaitClosed(t, open)
		check(t, appendHello([]byte{raftMagic}, valid), RefusedNotFormed, "not in a cluster yet")
	})
}
