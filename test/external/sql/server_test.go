package sqltest

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/servers"
)

var (
	// running lists the started servers, which TestMain stops.
	runningMu      sync.Mutex
	runningServers []*servers.Server
)

func TestMain(m *testing.M) {
	process.RunIfChild(contenderEnv, runContender)
	process.RunIfChild(releaserEnv, runReleaser)
	code := m.Run()
	for _, s := range slices.Backward(runningServers) { // a pooler stops before its server
		if err := s.Close(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// startOnce returns a function that starts a server when it is first called.
func startOnce(start func() (*servers.Server, error)) func() (*servers.Server, error) {
	return sync.OnceValues(func() (*servers.Server, error) {
		s, err := start()
		if err == nil {
			runningMu.Lock()
			defer runningMu.Unlock()
			runningServers = append(runningServers, s)
		}
		return s, err
	})
}
