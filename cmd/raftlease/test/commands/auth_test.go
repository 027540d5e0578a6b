package commands_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/nodeconfig"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

const sampleRules = "# client may leases\nbilling hold billing\nreports read billing\n"

func TestCommand_AuthCheck(t *testing.T) {
	env := map[string]string{"RAFTLEASE_RULES": clitest.WriteTempFile(t, "rules", sampleRules, 0o600)}
	for _, c := range []struct {
		args     string
		code     int
		wantText string
	}{
		{"billing/eu --as billing", cli.ExitOK, `client "billing" may hold "billing/eu": line 2 lets it hold "billing" and everything below it`},
		{"billings --as billing", cli.ExitDenied, "no rule covers this name"},
		{"billing --as reports", cli.ExitDenied, "line 3 allows only read access"},
		{"billing --as reports --to read", cli.ExitOK, "line 3"},
		{"billing", cli.ExitDenied, "a client without a name may not hold"},
	} {
		r := clitest.Run(t, env, append([]string{"auth", "check"}, strings.Fields(c.args)...)...).Want(t, c.code)
		if !strings.Contains(r.Out, c.wantText) || strings.Count(r.Out, "\n") != 1 || r.Err != "" {
			t.Errorf("%s: got %q, %q, want a sentence with %q", c.args, r.Out, r.Err, c.wantText)
		}
	}
	if got := clitest.Run(t, env, "auth", "check", "x", "--as", "billing", "-o", "json").Want(t, cli.ExitDenied).ParseJSON(t); got["allowed"] != false || got["why"] == "" {
		t.Errorf("as JSON: %v", got)
	}
	clitest.Run(t, env, "auth", "check", "x", "--as", "Billing").Want(t, cli.ExitUsage, "--as is", "lower-case")
	clitest.Run(t, env, "auth", "check", "x", "--to", "write").Want(t, cli.ExitUsage, "--to is", "hold or read")
	clitest.Run(t, nil, "auth", "check", "x").Want(t, cli.ExitUsage, "--rules")
	clitest.Run(t, nil, "auth", "check", "x", "--rules", clitest.WriteTempFile(t, "rules", "billing holds x", 0o600)).Want(t, cli.ExitUsage, "line 1: right is")
}

// A node process enforces its access rules, and reloads them while it runs.
func TestNode_EnforcesAndReloadsAccessRules(t *testing.T) {
	clitest.SkipIfShort(t, "waits for the rules to be reloaded")
	t.Parallel()
	nodeSecret := clitest.Run(t, nil, "secret").Want(t, cli.ExitOK).Out
	secret, rules, addr := clitest.WriteTempFile(t, "secret", nodeSecret, 0o600), clitest.WriteTempFile(t, "rules", sampleRules, 0o600), loopback.Addr(t)
	page := loopback.Addr(t)
	node := process.Start(t, clitest.NewCmd(t, "node", "--id", "a", "--dir", filepath.Join(t.TempDir(), "a"), "--listen", addr, "--cluster", "alone",
		"--secret-file", secret, "--rules", rules, "--http", page))
	defer func() {
		node.Signal(os.Interrupt)
		node.WantExit(cli.ExitOK, "access rules reload failed, keeping the current rules")
	}()
	as := func(args ...string) map[string]string {
		derived := clitest.Run(t, nil, append([]string{"secret", "--secret-file", secret}, args...)...).Want(t, cli.ExitOK).Out
		return map[string]string{"RAFTLEASE_ADDR": addr, nodeconfig.SecretVariable: derived}
	}
	billing, reports, operator := as("--client", "billing"), as("--client", "reports"), as("--operator")
	token := clitest.Run(t, billing, "acquire", "billing/eu", "--owner", "x", "--ttl", "1h", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)["token"]
	clitest.Run(t, billing, "acquire", "reports", "--owner", "x").Want(t, cli.ExitDenied,
		`not allowed: caller is client "billing", want a client that the access rules allow to hold "reports"`, "auth check")
	clitest.Run(t, operator, "acquire", "reports", "--owner", "x", "--ttl", "1h").Want(t, cli.ExitOK)
	clitest.Run(t, reports, "release", "billing/eu", "--owner", "x", "--token", fmt.Sprintf("%.0f", token)).Want(t, cli.ExitDenied)
	if out := clitest.Run(t, reports, "ls").Want(t, cli.ExitOK).Out; !strings.Contains(out, "billing/eu") || strings.Contains(out, "reports") {
		t.Errorf("client reports sees\n%s", out)
	}

	status := func(wantText string) {
		t.Helper()
		clitest.WaitUntil(t, "the status contains "+wantText, func() bool {
			return strings.Contains(clitest.Run(t, operator, "cluster", "status").Out, wantText)
		})
	}
	if err := os.WriteFile(rules, []byte("reports holds reports"), 0o600); err != nil {
		t.Fatal(err)
	}
	status("a could not reload its access rules and uses the previous ones: " + rules + ": line 1: right is")
	clitest.Run(t, billing, "get", "billing/eu").Want(t, cli.ExitOK)
	if err := os.WriteFile(rules, []byte("reports hold reports"), 0o600); err != nil {
		t.Fatal(err)
	}
	clitest.WaitUntil(t, "the new rules take effect", func() bool { return clitest.Run(t, billing, "get", "billing/eu").Code == cli.ExitDenied })
	if res, err := http.Get("http://" + page + "/"); err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusOK {
		t.Errorf("GET the status page from localhost: %v, %v", res, err)
	}
}
