package commands_test

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/web"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/transport/secure"
)

// A configuration that can never work is rejected at once, with the expected form.
func TestNode_RejectsInvalidFlags(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	for _, c := range []struct {
		flags    []string
		wantText string
	}{
		{nil, `--cluster is "", want founders:host:port,…`},
		{[]string{"--cluster", "orders"}, "founders:host:port,…"},
		{[]string{"--cluster", "kube:Orders"}, `--cluster is "kube:Orders", want 1 to 63 lower-case letters`},
		{[]string{"--cluster", "kube:orders"}, `--cluster is "kube:orders", want to run in a pod`},
		{[]string{"--cluster", "oracle://x@y#orders"}, `--cluster: unsupported database type "oracle"`},
		{[]string{"--cluster", "sqlite:x.db#"}, "--cluster: invalid name after the last #, want a name"},
		{[]string{"--cluster", "postgres://x@y/z"}, "DATABASE#NAME"},
		{[]string{"--cluster", "alone", "--voters", "2"}, "--voters is 2, want an odd number"},
		{[]string{"--cluster", "alone", "--timing", "slow"}, `--timing is "slow", want default or fast`},
		{[]string{"--cluster", "alone", "--disk-timeout", "5 ms"}, "--disk-timeout is 5ms, want at least 100ms"},
		{[]string{"--cluster", "alone", "--drain-timeout", "-1s"}, "--drain-timeout is -1s"},
		{[]string{"--cluster", "alone", "--http", "7480"}, "--http is \"7480\", want host:port"},
	} {
		args := append([]string{"node", "--dir", t.TempDir(), "--listen", "127.0.0.1:7400"}, c.flags...)
		clitest.Run(t, nil, args...).Want(t, cli.ExitUsage, c.wantText)
	}
}

func TestNode_ReportsFullQuota(t *testing.T) {
	t.Parallel()
	addr := loopback.Addr(t)
	process.Start(t, clitest.NewCmd(t, "node", "--dir", t.TempDir(), "--listen", addr, "--cluster", "alone", "--max-names", "1"))
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	clitest.Run(t, env, "acquire", "a", "--owner", "x", "--ttl", "1h").Want(t, cli.ExitOK)
	clitest.Run(t, env, "acquire", "b", "--owner", "x", "--ttl", "1h").Want(t, cli.ExitUnavailable, "at most 1", "Check the limits")
}

// The status page listens beyond loopback only if --http names such an address. Doing so does not relax the security
// checks of --listen.
func TestNode_StatusPageListenAddress(t *testing.T) {
	t.Parallel()
	for addr, loopback := range map[string]bool{":0": true, "127.0.0.1:0": true, "0.0.0.0:0": false} {
		ln, err := web.Listen(addr)
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		if got := ln.Addr().(*net.TCPAddr).IP.IsLoopback(); got != loopback {
			t.Errorf("--http %s listens on %s", addr, ln.Addr())
		}
	}
	clitest.Run(t, nil, "node", "--dir", t.TempDir(), "--cluster", "alone", "--listen", "0.0.0.0:0", "--http", "0.0.0.0:0").
		Want(t, cli.ExitUsage, "variable RAFTLEASE_SECRET is not set", "--secret-file", "--insecure")
}

// The address that Prometheus scrapes shows no lease under a name other than localhost and --page-host.
func TestNode_StatusPageIsOnlyForLocalhostAndPageHost(t *testing.T) {
	t.Parallel()
	rules, secret := clitest.WriteTempFile(t, "rules", "* hold *\n", 0o600), clitest.WriteTempFile(t, "secret", secure.New(), 0o600)
	for flags, wantForOps := range map[string]int{
		"":                        http.StatusForbidden,
		"--page-host ops.example": http.StatusOK,
		"--page-host ops.example --rules " + rules + " --secret-file " + secret: http.StatusForbidden,
	} {
		addr := loopback.Addr(t)
		args := []string{"node", "--dir", t.TempDir(), "--cluster", "alone", "--listen", "127.0.0.1:0", "--http", addr}
		process.Start(t, clitest.NewCmd(t, append(args, strings.Fields(flags)...)...))
		status := func(host, path string) int {
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path, nil) // the URL is valid
			request.Host = host
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return 0
			}
			response.Body.Close()
			return response.StatusCode
		}
		clitest.WaitUntil(t, "the node is ready", func() bool { return status("other.example", "/readyz") == http.StatusOK })
		for _, path := range []string{"/", "/stream", "/jobs"} {
			got := []int{status("localhost", path), status("ops.example", path), status("other.example", path)}
			if want := []int{http.StatusOK, wantForOps, http.StatusForbidden}; !slices.Equal(got, want) {
				t.Errorf("with %q, %s has the statuses %v, want %v", flags, path, got, want)
			}
		}
		if got := status("other.example", "/metrics"); got != http.StatusOK {
			t.Errorf("with %q, /metrics has the status %d", flags, got)
		}
	}
}

// A node process serves requests, and shuts down cleanly on SIGTERM.
func TestCommand_Node(t *testing.T) {
	t.Parallel()
	addr, node := clitest.StartNode(t)
	clitest.Run(t, nil, "--addr", addr, "acquire", "job", "--owner", "x", "--ttl", "10s").Want(t, cli.ExitOK)
	node.Signal(syscall.SIGTERM)
	node.WantExit(cli.ExitOK)
	if strings.Contains(node.Log(), "[ERROR]") {
		t.Error("the node has logged an error")
	}
}
