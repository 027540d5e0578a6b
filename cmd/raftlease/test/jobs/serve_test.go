package jobs_test

import (
	"net"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestJobsServe_ReportsABadAddress(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	storeFlags := clitest.SQLiteFlags(t)
	clitest.RunJobs(t, storeFlags, "serve", "--listen", "7490").Want(t, cli.ExitUsage, "--listen", "host:port")
	clitest.RunJobs(t, storeFlags, "serve", "--listen", taken.Addr().String()).Want(t, cli.ExitFailed, "serve the jobs page")
}
