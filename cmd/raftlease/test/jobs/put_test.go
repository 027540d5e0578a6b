package jobs_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/commands"
)

// In "job | raftlease put", the time that the job takes does not count toward --timeout.
func TestPut_WaitsForASlowJob(t *testing.T) {
	inVirtualCluster(t, func(t *testing.T, c *virtualCluster) {
		c.open("a", raftlease.Alone())
		token := clitest.MustAcquire(t, map[string]string{"RAFTLEASE_ADDR": virtualAddr}, "copy", "x")
		in, job := io.Pipe()
		time.AfterFunc(time.Minute, func() {
			_, _ = io.WriteString(job, "row 41")
			job.Close()
		})
		var stderr strings.Builder
		args := []string{"put", "copy", "--addr", virtualAddr, "--owner", "x", "--token", token}
		code := cli.Run(t.Context(), commands.All, args, cli.Streams{In: in, Out: io.Discard, Err: &stderr}, func(string) (string, bool) { return "", false })
		if r, err := c.node.Get(t.Context(), "copy"); code != cli.ExitOK || string(r.Data) != "row 41" {
			t.Errorf("exit code %d, data %q, error %v; stderr: %s", code, r.Data, err, &stderr)
		}
	})
}
