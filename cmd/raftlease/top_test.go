package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

func TestCommand_TopOnce(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": oneNode(t)}
	command(t, env, "acquire", "job", "--owner", "x", "--ttl", "1h").want(t, exitDone)
	inLine(t, env, "job", "y")
	command(t, env, "acquire", "gone", "--owner", "z", "--ttl", "1h").want(t, exitDone)
	command(t, env, "cluster", "break", "gone", "--yes").want(t, exitDone)
	out := command(t, env, "top").want(t, exitDone).out
	lines := strings.Split(out, "\n")
	if len(lines) != 9 || !strings.HasPrefix(lines[0], "1 of 1 voters is up") || strings.Contains(out, "\x1b") ||
		!strings.HasPrefix(lines[4], "job") || !strings.HasSuffix(lines[4], " y") || !strings.HasPrefix(lines[7], "broken") || !strings.Contains(lines[7], "gone") {
		t.Errorf("top:\n%s\nwant the cluster, job with x and y, and gone as broken", out)
	}
	v := command(t, env, "top", "-o", "json").want(t, exitDone).json(t)
	if len(v["leases"].([]any)) != 1 || len(v["holdings"].([]any)) != 1 || v["leaderId"] != "a" || v["votersUp"] != 1.0 {
		t.Errorf("as JSON: %v", v)
	}
	if out := command(t, env, "top", "nothing").want(t, exitDone).out; !strings.Contains(out, "No leases are held") || strings.Contains(out, "gone") {
		t.Errorf("top of another prefix:\n%s", out)
	}
	command(t, map[string]string{"RAFTLEASE_ADDR": "127.0.0.1:1"}, "top", "--timeout", "1s").want(t, exitUnavailable, "no member responded")
}

// A picture fits its screen, and what has no room is counted.
func TestPicture_Screen(t *testing.T) {
	p := picture{members: survey{status: map[string]client.Status{"x": {ID: "a", Leader: "a", Members: []client.Member{{ID: "a", Voter: true}}}}}}
	for i := range 100 {
		p.leases = append(p.leases, lease.Record{Name: fmt.Sprint("job-", i), Owner: strings.Repeat("ö", 200), Token: uint64(i + 1), TTL: time.Minute})
	}
	p.ended = []lease.Holding{{Name: "late", End: "expired"}}
	for _, height := range []int{12, 24, 50} {
		lines := strings.Split(p.screen(80, height), "\r\n")
		if len(lines) != height || !strings.HasPrefix(lines[height-1], "expired") {
			t.Errorf("%d lines, the last is %q, want %d with what ended", len(lines), lines[len(lines)-1], height)
		}
		if want := fmt.Sprintf("and %d more\x1b[K", 100-(height-8)); lines[height-4] != want {
			t.Errorf("%q in place of %q", lines[height-4], want)
		}
		for _, l := range lines[1:] {
			if n := len([]rune(strings.NewReplacer("\x1b[K", "", "\x1b[J", "").Replace(l))); n > 80 {
				t.Errorf("a line has %d characters, want 80 at most", n)
			}
		}
	}
	if lines := strings.Split(p.screen(80, 3), "\r\n"); len(lines) != 3 {
		t.Errorf("%d lines on a screen of 3", len(lines))
	}
}
