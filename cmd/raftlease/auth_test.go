package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/process"
)

const sampleRules = "# client may leases\nbilling hold billing\nreports read billing\n"

func TestCommand_AuthCheck(t *testing.T) {
	env := map[string]string{"RAFTLEASE_RULES": writeTempFile(t, "rules", sampleRules, 0o600)}
	for _, c := range []struct {
		args     string
		code     int
		wantText string
	}{
		{"billing/eu --as billing", exitOK, `client "billing" may hold "billing/eu": line 2 lets it hold "billing" and everything below it`},
		{"billings --as billing", exitDenied, "no rule covers this name"},
		{"billing --as reports", exitDenied, "line 3 allows only read access"},
		{"billing --as reports --to read", exitOK, "line 3"},
		{"billing", exitDenied, "a client without a name may not hold"},
	} {
		r := runCLI(t, env, append([]string{"auth", "check"}, strings.Fields(c.args)...)...).want(t, c.code)
		if !strings.Contains(r.out, c.wantText) || strings.Count(r.out, "\n") != 1 || r.err != "" {
			t.Errorf("%s: got %q, %q, want a sentence with %q", c.args, r.out, r.err, c.wantText)
		}
	}
	if got := runCLI(t, env, "auth", "check", "x", "--as", "billing", "-o", "json").want(t, exitDenied).parseJSON(t); got["allowed"] != false || got["why"] == "" {
		t.Errorf("as JSON: %v", got)
	}
	runCLI(t, env, "auth", "check", "x", "--as", "Billing").want(t, exitUsage, "--as is", "lower-case")
	runCLI(t, env, "auth", "check", "x", "--to", "write").want(t, exitUsage, "--to is", "hold or read")
	runCLI(t, nil, "auth", "check", "x").want(t, exitUsage, "--rules")
	runCLI(t, nil, "auth", "check", "x", "--rules", writeTempFile(t, "rules", "billing holds x", 0o600)).want(t, exitUsage, "line 1: right is")
}

// A node process enforces its access rules, and reloads them while it runs.
func TestNode_EnforcesAndReloadsAccessRules(t *testing.T) {
	skipIfShort(t, "waits for the rules to be reloaded")
	t.Parallel()
	nodeSecret := runCLI(t, nil, "secret").want(t, exitOK).out
	secret, rules, addr := writeTempFile(t, "secret", nodeSecret, 0o600), writeTempFile(t, "rules", sampleRules, 0o600), loopback.Addr(t)
	page := loopback.Addr(t)
	node := process.Start(t, newProcess(t, "node", "--id", "a", "--dir", filepath.Join(t.TempDir(), "a"), "--listen", addr, "--cluster", "alone",
		"--secret-file", secret, "--rules", rules, "--http", page))
	defer func() {
		node.Signal(os.Interrupt)
		node.WantExit(exitOK, "access rules reload failed, keeping the current rules")
	}()
	as := func(args ...string) map[string]string {
		derived := runCLI(t, nil, append([]string{"secret", "--secret-file", secret}, args...)...).want(t, exitOK).out
		return map[string]string{"RAFTLEASE_ADDR": addr, secretVariable: derived}
	}
	billing, reports, operator := as("--client", "billing"), as("--client", "reports"), as("--operator")
	token := runCLI(t, billing, "acquire", "billing/eu", "--owner", "x", "--ttl", "1h", "-o", "json").want(t, exitOK).parseJSON(t)["token"]
	runCLI(t, billing, "acquire", "reports", "--owner", "x").want(t, exitDenied,
		`not allowed: caller is client "billing", want a client that the access rules allow to hold "reports"`, "auth check")
	runCLI(t, operator, "acquire", "reports", "--owner", "x", "--ttl", "1h").want(t, exitOK)
	runCLI(t, reports, "release", "billing/eu", "--owner", "x", "--token", fmt.Sprintf("%.0f", token)).want(t, exitDenied)
	if out := runCLI(t, reports, "ls").want(t, exitOK).out; !strings.Contains(out, "billing/eu") || strings.Contains(out, "reports") {
		t.Errorf("client reports sees\n%s", out)
	}

	status := func(wantText string) {
		t.Helper()
		waitUntil(t, "the status contains "+wantText, func() bool {
			return strings.Contains(runCLI(t, operator, "cluster", "status").out, wantText)
		})
	}
	if err := os.WriteFile(rules, []byte("reports holds reports"), 0o600); err != nil {
		t.Fatal(err)
	}
	status("a could not reload its access rules and uses the previous ones: " + rules + ": line 1: right is")
	runCLI(t, billing, "get", "billing/eu").want(t, exitOK)
	if err := os.WriteFile(rules, []byte("reports hold reports"), 0o600); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the new rules take effect", func() bool { return runCLI(t, billing, "get", "billing/eu").code == exitDenied })
	if res, err := http.Get("http://" + page + "/"); err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusOK {
		t.Errorf("GET the status page from localhost: %v, %v", res, err)
	}
}
