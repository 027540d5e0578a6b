package commands_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestWhy_ShardsAndPermits(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	for name, owner := range map[string]string{
		"orders/shard/0": "a/1/XXXXXXXX", "orders/shard/1": "a/1/YYYYYYYY", "orders/shard/2": "a/2/XXXXXXXX", "orders-eu/shard/0": "c/1/XXXXXXXX",
		"orders/replica/0123456789abcdef/1/R": "b/1/XXXXXXXX", "import/slot/2": "c/1/XXXXXXXX",
		"export/slot/1": "team/eu/worker-1", "export/slot/2": "team/eu/worker-2",
		"mail/slot/1": "py-1/77/2ecbcb9f-0a1b-4c2d-8e3f-0123456789ab", "mail/slot/2": "py-1/77/9f2ecbcb-0a1b-4c2d-8e3f-0123456789ab",
	} {
		clitest.Run(t, env, "acquire", name, "--owner", owner, "--ttl", "1h").Want(t, cli.ExitOK)
	}
	why := func(name, want string) {
		t.Helper()
		if got := clitest.Run(t, env, "why", name).Want(t, cli.ExitOK).Out; !strings.HasPrefix(got, want) {
			t.Errorf("why %s: %q, want %q", name, got, want)
		}
	}
	why("orders", `"orders" is split into shards: 3 held (2 by a/1, 1 by a/2, 0 by b/1).`)
	why("import", `"import" runs in slots: 1 held (1 by c/1).`)
	why("mail", `"mail" runs in slots: 2 held (2 by py-1/77).`)
	why("export", `"export" runs in slots: 2 held (1 by team/eu/worker-1, 1 by team/eu/worker-2).`)
	clitest.Run(t, env, "cluster", "break", "import/slot/2", "--yes").Want(t, cli.ExitOK)
	why("import", `No shard or slot of "import" is held. The last one held was "import/slot/2": an operator broke the grant`)

	if out := clitest.Run(t, env, "top").Want(t, cli.ExitOK).Out; strings.Contains(out, "/replica/") || !strings.Contains(out, "/shard/") {
		t.Errorf("top:\n%swant shards and no internal lease", out)
	}
	if out := clitest.Run(t, env, "top", "--all").Want(t, cli.ExitOK).Out; !strings.Contains(out, "/replica/") {
		t.Errorf("top --all:\n%swant the internal lease", out)
	}
}

func TestWhy_IgnoresOtherNamesBelowAJob(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	for _, name := range []string{
		"named/shard/eu/west", "named/shard/compact/.job", "named/replica/eu/replica/0123456789abcdef/1/R",
		"import/slot/1", "import/slot/1/file", "import/slot/monday", "mail/shard/0", "mail/shard/0/export",
	} {
		clitest.Run(t, env, "acquire", name, "--owner", "a/XXXXXXXX", "--ttl", "1h").Want(t, cli.ExitOK)
	}
	c, err := client.Dial(env["RAFTLEASE_ADDR"])
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	g, err := c.Acquire(t.Context(), "mail/.job", "a/XXXXXXXX", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Put(t.Context(), g, []byte(`{"format":1,"kind":"shards","shards":1}`)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"named", "import", "mail"} {
		if got := clitest.Run(t, env, "why", name).Want(t, cli.ExitOK).Out; !strings.Contains(got, ": 1 held (1 by a).") {
			t.Errorf("why %s: %q, want one shard or slot", name, got)
		}
	}
}
