package commands_test

import (
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

func startNodeIn(t *testing.T, cluster, id, dir, addr string) *process.Process {
	return process.Start(t, clitest.NewCmd(t, "node", "--id", id, "--dir", dir, "--listen", addr, "--cluster", cluster))
}

// awaitHealth waits until the health of the node at addr has this exit code and text.
func awaitHealth(t *testing.T, addr string, code int, text string) {
	t.Helper()
	clitest.WaitUntil(t, text, func() bool {
		got := clitest.Run(t, nil, "cluster", "health", "--addr", addr)
		return got.CheckExit(code) == nil && strings.Contains(got.Out, text)
	})
}

// A command that gives up during a first start names that wait, and does not blame the majority. On loopback, only a
// cluster table causes the wait.
func TestFirstStart_CommandsNameTheWait(t *testing.T) {
	clitest.SkipIfShort(t, "starts a node")
	t.Parallel()
	const reason = "because this is the cluster's first start"
	// The node responds just before a command's time limit, and on a busy machine that response can arrive too late.
	clitest.WithGrowingLimit(t, 2*time.Second, func(limit time.Duration) error {
		dir, addr := t.TempDir(), loopback.Addr(t)
		startNodeIn(t, "sqlite:"+filepath.Join(dir, "app.db")+"#orders", "a", filepath.Join(dir, "a"), addr)
		awaitHealth(t, addr, cli.ExitUnavailable, reason)
		lines := [][]string{
			{"cluster", "health"}, {"cluster", "status"}, {"ls"}, {"jobs"},
			{"acquire", "job", "--owner", "a", "--ttl", "5s"}, {"snapshot", "save", filepath.Join(dir, "backup")},
		}
		unanswered := make([]error, len(lines))
		var commands sync.WaitGroup
		for i, args := range lines {
			commands.Go(func() {
				got := clitest.Run(t, nil, append([]string{"--addr", addr, "--timeout", limit.String()}, args...)...)
				text := got.Out + got.Err
				blames := strings.Contains(text, cli.NeedsMajority) || strings.Contains(text, "no leader")
				switch {
				case strings.Contains(text, "nothing is granted for another") && strings.Contains(text, reason) && !blames:
				case strings.Contains(text, "deadline_exceeded"):
					unanswered[i] = fmt.Errorf("%q printed:\n%s", args, text)
				default:
					t.Errorf("%q printed:\n%s", args, text)
				}
			})
		}
		commands.Wait()
		return errors.Join(unanswered...)
	})
}

// G1: a node that starts just after the cluster table was dropped or emptied joins the running cluster.
func TestNode_JoinsAfterTheClusterTableIsLost(t *testing.T) {
	clitest.SkipIfShort(t, "waits for the cluster record")
	t.Parallel()
	for _, statement := range []string{"DROP TABLE", "DELETE FROM"} {
		t.Run(statement, func(t *testing.T) {
			t.Parallel()
			dir, first, second := t.TempDir(), loopback.Addr(t), loopback.Addr(t)
			file := filepath.Join(dir, "app.db")
			startNodeIn(t, "sqlite:"+file+"#orders", "a", filepath.Join(dir, "a"), first)
			clitest.Run(t, nil, "--addr", first, "--timeout", "1m", "acquire", "job", "--owner", "first", "--ttl", "10m").Want(t, cli.ExitOK)
			db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(5000)")
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			if _, err := db.Exec(statement + " raftlease_cluster"); err != nil {
				t.Fatal(err)
			}
			startNodeIn(t, "sqlite:"+file+"#orders", "b", filepath.Join(dir, "b"), second)
			clitest.Run(t, nil, "--addr", second, "--timeout", "1m", "acquire", "job", "--owner", "second", "--ttl", "10s").Want(t, cli.ExitHeld)
		})
	}
}

// One voter is healthy alone, but not while its list has further founders.
func TestClusterHealth_FailsForOneVoterOfSeveralFounders(t *testing.T) {
	clitest.SkipIfShort(t, "starts a node")
	t.Parallel()
	dir, addr := t.TempDir(), loopback.Addr(t)
	node := startNodeIn(t, "alone", "a", dir, addr)
	awaitHealth(t, addr, cli.ExitOK, "1 of 1")
	node.Kill()
	startNodeIn(t, "founders:"+strings.Join([]string{addr, loopback.Addr(t), loopback.Addr(t)}, ","), "a", dir, addr)
	awaitHealth(t, addr, cli.ExitFailed, "a is the only voter, but its list has 3 founders")
}

// A node that restarts without a majority has not applied its log, which is no evidence that no lease is held.
func TestRestart_WithoutAMajorityLeavesLeasesUnknown(t *testing.T) {
	clitest.SkipIfShort(t, "starts three nodes")
	t.Parallel()
	addrs, dirs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}, []string{t.TempDir(), t.TempDir(), t.TempDir()}
	all := strings.Join(addrs, ",")
	start := func(i int) *process.Process { return startNodeIn(t, "founders:"+all, "abc"[i:i+1], dirs[i], addrs[i]) }
	nodes := []*process.Process{start(0), start(1), start(2)}
	awaitHealth(t, all, cli.ExitOK, "3 of 3")
	clitest.Run(t, nil, "acquire", "job", "--owner", "x", "--ttl", "1h", "--addr", all).Want(t, cli.ExitOK)
	for _, node := range nodes {
		node.Kill()
	}
	start(0)
	for command, want := range map[string]string{
		"cluster status": "number of leases unknown", "top": "unknown which leases are held", "top -o json": `"error"`,
	} {
		clitest.WaitUntil(t, command+" says "+want, func() bool {
			out := clitest.Run(t, nil, append(strings.Fields(command), "--addr", addrs[0], "--timeout", "2s")...).Out
			if strings.Contains(out, "No leases") || strings.Contains(out, " 0 leases") {
				t.Fatalf("%s:\n%s", command, out)
			}
			return strings.Contains(out, want)
		})
	}
}
