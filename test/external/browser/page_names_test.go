package browser

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// Clients choose the names and owners, and an operator pastes the command into a shell.
func TestPage_QuotesTheHandoverCommand(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	b := openTab(t, url, 1440, 900)
	var waiters sync.WaitGroup
	t.Cleanup(waiters.Wait)
	for i, c := range []struct{ name, waiter, want string }{ // in the order of the rows
		{"--help", "web/2", `--to web/2 -- '--help'`},
		{"it's  $HOME", "web;2", `--to 'web;2' -- 'it'\''s  $HOME'`},
		{"mail/digest", "web/2", `--to web/2 mail/digest`},
		{"x\u202ey", `"web"`, `--to ''\''"web"'\''' -- $'x\xe2\x80\xaey'`},
	} {
		acquire(t, n, c.name, "web/1")
		waiters.Go(func() { _, _ = n.AcquireWait(t.Context(), c.name, c.waiter, time.Hour) })
		row := fmt.Sprint("#r", i)
		b.awaitText(row, c.waiter)
		var got string
		eventually(t, "the panel offers "+c.want, func() bool {
			got = b.eval(fmt.Sprintf("(document.querySelector(%q).click(), document.querySelector('#side code')?.innerText)", row))
			return got == "raftlease handover "+c.want
		}, func() { t.Log(got) })
	}
	b.awaitText("#r3, #side h2", `x\u{202e}y`)
	if strings.Contains(b.text("body"), "\u202e") {
		t.Error("a name reverses the text around it")
	}
}

func TestPage_TellsShardsFromOtherLeases(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	startRunner(t, n, pods[0], func(runner *jobs.Runner) { runner.Shards("mail", 2, idle) })
	for _, name := range []string{
		"mail/shard/cleanup", "mail/shard/0/lock",
		"eu/shard/orders/replica/0123456789abcdef/1/x", "eu/shard/orders/shard/a/b", // as lease.Spread names them
	} {
		acquire(t, n, name, "other/1/1")
	}
	b := openTab(t, url, 1440, 900)
	b.awaitText("#jobs", "mail running") // the page knows the job
	b.awaitText("#rows .row", "mail/shard/cleanup", "mail/shard/0/lock")
	b.awaitText("#shards", "eu/shard/orders 1 shard held")
	b.openJob("mail")
	eventually(t, "only the job's replica holds its shards", func() bool { return b.text("#side dd b") == "2" })
}
