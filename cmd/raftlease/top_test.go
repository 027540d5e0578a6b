package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/loopback"
)

func TestCommand_TopOnce(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	runCLI(t, env, "acquire", "job", "--owner", "x", "--ttl", "1h").want(t, exitOK)
	addWaiter(t, env, "job", "y")
	runCLI(t, env, "acquire", "gone", "--owner", "z", "--ttl", "1h").want(t, exitOK)
	runCLI(t, env, "cluster", "break", "gone", "--yes").want(t, exitOK)
	out := runCLI(t, env, "top").want(t, exitOK).out
	lines := strings.Split(out, "\n")
	if len(lines) != 9 || !strings.HasPrefix(lines[0], "1 of 1 voters is up") || strings.Contains(out, "\x1b") ||
		!strings.HasPrefix(lines[4], "job") || !strings.HasSuffix(lines[4], " y") || !strings.HasPrefix(lines[7], "broken") || !strings.Contains(lines[7], "gone") {
		t.Errorf("top:\n%s\nwant the cluster, job with x and y, and gone as broken", out)
	}
	v := runCLI(t, env, "top", "-o", "json").want(t, exitOK).parseJSON(t)
	if len(v["leases"].([]any)) != 1 || len(v["holdings"].([]any)) != 1 || v["leaderId"] != "a" || v["votersUp"] != 1.0 {
		t.Errorf("as JSON: %v", v)
	}
	if out := runCLI(t, env, "top", "nothing").want(t, exitOK).out; !strings.Contains(out, "No leases are held") || strings.Contains(out, "gone") {
		t.Errorf("top of another prefix:\n%s", out)
	}
	runCLI(t, map[string]string{"RAFTLEASE_ADDR": loopback.Addr(t)}, "top", "--timeout", "1s").want(t, exitUnavailable, "no member responded")
}

// A frame fits the screen, and counts the leases that it omits.
func TestTopFrame_FitsScreen(t *testing.T) {
	p := topFrame{members: memberSurvey{statusByAddr: map[string]client.Status{"x": {ID: "a", Leader: "a", Members: []client.Member{{ID: "a", Voter: true}}}}}}
	for i := range 100 {
		p.leases = append(p.leases, lease.Record{Name: fmt.Sprint("job-", i), Owner: strings.Repeat("ö", 200), Token: uint64(i + 1), TTL: time.Minute})
	}
	p.endedGrants = []lease.Holding{{Name: "late", End: "expired"}}
	for _, height := range []int{12, 24, 50} {
		lines := strings.Split(p.render(80, height), "\r\n")
		if len(lines) != height || !strings.HasPrefix(lines[height-1], "expired") {
			t.Errorf("%d lines, the last is %q, want %d lines that end with the expired grant", len(lines), lines[len(lines)-1], height)
		}
		if want := fmt.Sprintf("and %d more\x1b[K", 100-(height-8)); lines[height-4] != want {
			t.Errorf("got %q, want %q", lines[height-4], want)
		}
		for _, l := range lines[1:] {
			if n := len([]rune(strings.NewReplacer("\x1b[K", "", "\x1b[J", "").Replace(l))); n > 80 {
				t.Errorf("a line has %d characters, want 80 at most", n)
			}
		}
	}
	if lines := strings.Split(p.render(80, 3), "\r\n"); len(lines) != 3 {
		t.Errorf("%d lines on a screen of 3", len(lines))
	}
}

func TestTopFrame_KeepsTokensWholeAt80Columns(t *testing.T) {
	const owner = "payments-7d9f8b6c5d-x2k4q/4711/ABCDEFGH/IJKLMNOP"
	p := topFrame{members: memberSurvey{statusByAddr: map[string]client.Status{"x": {ID: "a", Leader: "a"}}}}
	p.leases = []lease.Record{{Name: "billing/invoices/europe-west/shard/12", Owner: owner, Token: lease.MaxToken}}
	p.waiters = map[string][]lease.Waiting{p.leases[0].Name: {{Owner: owner}}}
	p.endedGrants = []lease.Holding{{Name: p.leases[0].Name, Owner: owner, Token: lease.MaxToken, End: "released", Outcome: lease.OutcomeFailed}}
	screen := p.render(80, 24)
	for want, n := range map[string]int{fmt.Sprint(lease.MaxToken): 2, "rd/12": 2, "/4711…": 3, "failed": 1} {
		if strings.Count(screen, want) != n {
			t.Errorf("want %q %d times:\n%s", want, n, screen)
		}
	}
}
