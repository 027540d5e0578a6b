package web

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/leases/history"
)

// fakeNode is a Node with two leases.
type fakeNode struct {
	*history.Log
	health error
	done   chan struct{}
	jobs   []jobrecord.Status
}

func newFakeNode() *fakeNode { return &fakeNode{Log: history.New(), done: make(chan struct{})} }

func (n *fakeNode) Status() cluster.Status {
	return cluster.Status{ID: "a", State: "leader", Leader: "a", Term: 3, Members: []cluster.Member{{ID: "b", Silent: time.Second}, {ID: "a", Voter: true}}}
}
func (n *fakeNode) Health() error         { return n.health }
func (n *fakeNode) Started() error        { return n.health }
func (n *fakeNode) Done() <-chan struct{} { return n.done }
func (n *fakeNode) Err() error            { return errors.New("its disk failed") }
func (n *fakeNode) Present() history.CurrentState {
	return history.CurrentState{Snapshot: n.Snapshot(), Leases: slices.Values([]history.Lease{
		{Name: "quiet", Owner: "x/1", Token: 1 << 52, TTL: time.Second, Silent: true, Remaining: 400 * time.Millisecond},
		{Name: "wanted", Owner: "x/1", Token: 2, TTL: time.Second, Since: time.Now(), Waiters: []string{"y"}, WaiterCount: 40, HandoverTarget: "y"},
	})}
}
func (n *fakeNode) QueryLeader(_ context.Context, names []string) (map[string]time.Duration, error) {
	left := map[string]time.Duration{}
	for _, name := range names {
		left[name] = 1500 * time.Microsecond
	}
	return left, n.health
}

func (n *fakeNode) Waiters(_ context.Context, name string) ([]string, error) {
	return []string{"waiter of " + name}, n.health
}

func get(t *testing.T, url string) (*http.Response, string) {
	t.Helper()
	res, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res, string(body)
}

// The Content-Security-Policy allows exactly the page's own script, and the page loads no other resources.
func TestHandler_PageLoadsNothingElse(t *testing.T) {
	s := httptest.NewServer(Handler(newFakeNode()))
	t.Cleanup(s.Close)
	res, body := get(t, s.URL)
	_, script, _ := strings.Cut(body, `<script type="module">`)
	script, _, found := strings.Cut(script, "</script>")
	hash := sha256.Sum256([]byte(script))
	if want := base64.StdEncoding.EncodeToString(hash[:]); !found || !strings.Contains(res.Header.Get("Content-Security-Policy"), want) {
		t.Errorf("policy %q lacks the hash %s of the script", res.Header.Get("Content-Security-Policy"), want)
	}
	for _, elsewhere := range []string{"<link rel=stylesheet", "<script src", "@import", "/*style*/", "/*script*/"} {
		if strings.Contains(body, elsewhere) {
			t.Errorf("the page has %q", elsewhere)
		}
	}
}

func TestHandler_Probes(t *testing.T) {
	n := newFakeNode()
	s := httptest.NewServer(Handler(n))
	t.Cleanup(s.Close)
	expect := func(path string, status int, text string) {
		t.Helper()
		if res, body := get(t, s.URL+path); res.StatusCode != status || !strings.Contains(body, text) {
			t.Errorf("%s: %d %q, want %d %q", path, res.StatusCode, body, status, text)
		}
	}
	expect("/livez", 200, "ok")
	expect("/readyz", 200, "ok")
	n.health = errors.New("it knows no leader")
	expect("/livez", 200, "ok")
	expect("/readyz", 503, "it knows no leader")
	expect("/started", 503, "it knows no leader")
	close(n.done)
	expect("/livez", 503, "its disk failed")
	expect("/stream", 503, "its disk failed")
	expect("/elsewhere", 404, "")
}

// closedNode was stopped by Close, so it has no error.
type closedNode struct{ *fakeNode }

func (closedNode) Err() error { return nil }

func TestHandler_LivezAfterClose(t *testing.T) {
	n := closedNode{newFakeNode()}
	close(n.done)
	w := httptest.NewRecorder()
	Handler(n).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/livez", nil))
	if want := "the node is closed\n"; w.Code != http.StatusServiceUnavailable || w.Body.String() != want {
		t.Errorf("got %d %q, want 503 %q", w.Code, w.Body, want)
	}
}

func TestHandler_RemainingTime(t *testing.T) {
	s := httptest.NewServer(Handler(newFakeNode()))
	t.Cleanup(s.Close)
	for body, want := range map[string]string{
		`{"names":["x"]}`: `"left":{"x":1}`, `{"names":[]}`: `"left":{}`, `[]`: "want",
		`{"names":[` + strings.Repeat(`"x",`, maxNamesPerRequest) + `"x"]}`: "at most 256",
	} {
		res, err := http.Post(s.URL+"/left", "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if !strings.Contains(string(got), want) {
			t.Errorf("%.40s: %s, want %s", body, got, want)
		}
	}
}

func TestHandler_Waiters(t *testing.T) {
	n := newFakeNode()
	s := httptest.NewServer(Handler(n))
	t.Cleanup(s.Close)
	if _, body := get(t, s.URL+"/waiters?name=a%2Fb"); body != `["waiter of a/b"]`+"\n" {
		t.Errorf("got %q, want the waiter of a/b", body)
	}
	n.health = errors.New("no leader is known")
	if res, body := get(t, s.URL+"/waiters?name=a"); res.StatusCode != http.StatusServiceUnavailable || !strings.Contains(body, "no leader") {
		t.Errorf("without a leader: %d %q", res.StatusCode, body)
	}
}

// message is a message of the stream, with its ID.
type message struct {
	id     string
	Self   string
	Leases [][]any
	Silent [][]any
	update
}

// openStream opens the stream, and returns a function that reads the next message.
func openStream(t *testing.T, url, after string) func() message {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/stream?after="+after, nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { res.Body.Close() })
	lines := bufio.NewScanner(res.Body)
	return func() (m message) {
		t.Helper()
		for lines.Scan() && lines.Text() != "" {
			name, value, _ := strings.Cut(lines.Text(), ": ")
			if name == "id" {
				m.id = value
			} else if err := json.Unmarshal([]byte(value), &m); err != nil {
				t.Fatalf("%v in %s", err, lines.Text())
			}
		}
		if err := lines.Err(); err != nil {
			t.Logf("read the stream: %v", err)
		}
		return m
	}
}

func TestHandler_StreamResumes(t *testing.T) {
	n := newFakeNode()
	n.Add(history.Event{Kind: history.MemberLost, Node: "b"})
	s := httptest.NewServer(Handler(n))
	t.Cleanup(s.Close)
	next := openStream(t, s.URL, "")
	m := next()
	if m.Self != "a" || m.Leader != "a" || len(m.Events) != 1 || len(m.Leases) != 2 || len(m.Members) != 2 || m.Members[0].ID != "a" || m.Members[1].Up {
		t.Errorf("first message: %+v", m)
	}
	if got, _ := json.Marshal([]any{m.Leases[0], m.Leases[1][5:], m.Silent}); string(got) != `[["quiet","x/1",4503599627370496,1000,-1],[["y"],"y",40],[["quiet",400]]]` {
		t.Errorf("leases: %s", got)
	}
	seen := m.id
	n.Add(history.Event{Kind: history.MemberBack, Node: "b"})
	for m = next(); len(m.Events) == 0; m = next() {
	}
	if len(m.Events) != 1 || m.Events[0].Kind != "back" || m.Leases != nil {
		t.Errorf("second message: %+v, want the event that b is back", m)
	}
	if m := openStream(t, s.URL, seen)(); len(m.Events) != 1 || m.Leases != nil {
		t.Errorf("resumed after %s: %+v, want the event that b is back", seen, m)
	}
	if m := openStream(t, s.URL, "00000000-1")(); len(m.Events) != 2 || len(m.Leases) != 2 {
		t.Errorf("resumed after a message of another process: %+v, want everything", m)
	}
}
