package clients

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/test/kit/process"
)

// checkCredentialErrors checks what a client's program logs if its credentials do not fit. The program takes the
// arguments of python/waiter.py, and the cluster plain has no secret.
func checkCredentialErrors(t *testing.T, plain *cluster, interpreter, program string) {
	secured, other := startClusterOf(t, plain.nodes.Program, true), startClusterOf(t, plain.nodes.Program, true)
	otherFile := other.credentials()[0]
	secured.awaitHealthy()
	logs := func(want string, c *cluster, tlsFile ...string) func(t *testing.T) {
		return func(t *testing.T) {
			args := append([]string{program, "credentials", "15000", c.nodes.AddrList()[0]}, tlsFile...)
			p := process.Start(t, exec.Command(interpreter, args...))
			eventually(t, "the log says "+want, func() bool { return strings.Contains(p.Log(), want) })
		}
	}
	runConcurrently(t, map[string]func(t *testing.T){
		"missing":     logs("configure its secret or a certificate", secured),
		"wrong":       logs("credentials are those of this cluster", secured, otherFile),
		"superfluous": logs("the client has credentials", plain, otherFile),
	})
}
