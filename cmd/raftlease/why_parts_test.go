package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
)

func TestWhy_ShardsAndPermits(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	for name, owner := range map[string]string{
		"orders/shard/0": "a/1/X", "orders/shard/1": "a/1/Y", "orders/shard/2": "a/2/X", "orders-eu/shard/0": "c/1/X",
		"orders/replica/0123456789abcdef/1/R": "b/1/X", "import/slot/2": "c/1/X",
	} {
		runCLI(t, env, "acquire", name, "--owner", owner, "--ttl", "1h").want(t, exitOK)
	}
	why := func(name, want string) {
		t.Helper()
		if got := runCLI(t, env, "why", name).want(t, exitOK).out; !strings.HasPrefix(got, want) {
			t.Errorf("why %s: %q, want %q", name, got, want)
		}
	}
	why("orders", `"orders" is split into shards: 3 held (2 by a/1, 1 by a/2, 0 by b/1).`)
	why("import", `"import" runs in slots: 1 held (1 by c/1).`)
	runCLI(t, env, "cluster", "break", "import/slot/2", "--yes").want(t, exitOK)
	why("import", `No shard or slot of "import" is held. The last one held was "import/slot/2": an operator broke the grant`)

	if out := runCLI(t, env, "top").want(t, exitOK).out; strings.Contains(out, "/replica/") || !strings.Contains(out, "/shard/") {
		t.Errorf("top:\n%swant shards and no internal lease", out)
	}
	if out := runCLI(t, env, "top", "--all").want(t, exitOK).out; !strings.Contains(out, "/replica/") {
		t.Errorf("top --all:\n%swant the internal lease", out)
	}
}

func TestTopFrame_KeepsTokensWholeAt80Columns(t *testing.T) {
	const owner = "payments-7d9f8b6c5d-x2k4q/4711/ABCDEFGH/IJKLMNOP"
	p := topFrame{members: survey{status: map[string]client.Status{"x": {ID: "a", Leader: "a"}}}}
	p.leases = []lease.Record{{Name: "billing/invoices/europe-west/shard/12", Owner: owner, Token: lease.MaxToken}}
	p.waiters = map[string][]lease.Waiting{p.leases[0].Name: {{Owner: owner}}}
	p.ended = []lease.Holding{{Name: p.leases[0].Name, Owner: owner, Token: lease.MaxToken, End: "released", Outcome: lease.OutcomeFailed}}
	screen := p.render(80, 24)
	for want, n := range map[string]int{fmt.Sprint(lease.MaxToken): 2, "rd/12": 2, "/4711…": 3, "failed": 1} {
		if strings.Count(screen, want) != n {
			t.Errorf("want %q %d times:\n%s", want, n, screen)
		}
	}
}

func TestWriteLimits(t *testing.T) {
	status := &client.Status{Limits: []cluster.Limit{{Of: "names", Used: 80, Most: 100}, {Of: "watches", Used: 79, Most: 100}}}
	members := []memberReport{{Member: client.Member{ID: "a"}}, {client.Member{ID: "b"}, memberResponse{Status: status}}}
	var near, all strings.Builder
	writeLimits(&near, members, false)
	writeLimits(&all, members, true)
	if near.String() != "b is near a limit: 80 of 100 names\n" || !strings.Contains(all.String(), "b\twatches\t79\t100\n") {
		t.Errorf("by default:\n%swith --limits:\n%s", &near, &all)
	}
}
