package commands_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

// The commands name the lost data and the restore, and do not blame the network, over which all nodes respond.
func TestLostDisks_OfAMajority(t *testing.T) {
	clitest.SkipIfShort(t, "starts three nodes")
	t.Parallel()
	addrs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
	all := strings.Join(addrs, ",")
	start := func(i int) *process.Process {
		return startNodeIn(t, "founders:"+all, "abc"[i:i+1], t.TempDir(), addrs[i])
	}
	nodes := []*process.Process{start(0), start(1), start(2)}
	awaitHealth(t, all, cli.ExitOK, "3 of 3")
	nodes[1].Kill()
	nodes[2].Kill()
	start(1)
	start(2)
	for _, args := range [][]string{{"cluster", "health"}, {"cluster", "status"}, {"ls"}} {
		clitest.WaitUntil(t, strings.Join(args, " ")+" names the lost data", func() bool {
			got := clitest.Run(t, nil, append([]string{"--addr", all, "--timeout", "1s"}, args...)...)
			text := got.Out + got.Err
			explains := strings.Contains(text, "voters have lost their data") && strings.Contains(text, "Restoring a cluster")
			return got.CheckExit(cli.ExitUnavailable) == nil && explains && !strings.Contains(text, "DNS")
		})
	}
	if got := clitest.Run(t, nil, "--addr", all, "cluster", "health").Out; !strings.HasPrefix(got, "too many voters have lost their data") {
		t.Errorf("the health does not lead with the cause: %s", got)
	}
}

// A command that outlives its cluster asks for a restore, and not for a majority.
func TestLostDisks_OfAllNodes(t *testing.T) {
	clitest.SkipIfShort(t, "starts a node")
	t.Parallel()
	addr := loopback.Addr(t)
	node := startNodeIn(t, "alone", "a", t.TempDir(), addr)
	env := map[string]string{"RAFTLEASE_ADDR": addr, "RAFTLEASE_TIMEOUT": "1m"}
	clitest.Run(t, env, "acquire", "job", "--owner", "holder", "--ttl", "10m").Want(t, cli.ExitOK)
	ended := make(chan clitest.Result, 1)
	go func() {
		ended <- clitest.Run(t, env, "acquire", "job", "--owner", "successor", "--ttl", "1m", "--wait", "2m")
	}()
	clitest.WaitUntil(t, "the command waits", func() bool { return strings.Contains(clitest.Run(t, env, "waiters", "job").Out, "successor") })
	queued := time.Now() // a wait gets no response, so the client learns its cluster from a call in the background
	clitest.WaitUntil(t, "the command has had time for that call", func() bool { return time.Since(queued) > 2*time.Second })
	node.Kill()
	startNodeIn(t, "alone", "a", t.TempDir(), addr)
	got := <-ended
	got.Want(t, cli.ExitUnavailable, "no longer exists: if it has lost its disks, restore a backup first", "Restoring a cluster")
	if strings.Contains(got.Err, cli.NeedsMajority) {
		t.Errorf("the command blames the majority:\n%s", got.Err)
	}
}
