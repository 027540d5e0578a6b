package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// checkCredentialErrors checks that a client's program fails, and says why, if its credentials do not fit. The program takes
// the arguments of python/waiter.py, and the cluster plain has no secret.
func checkCredentialErrors(t *testing.T, plain *cluster, interpreter, program string) {
	secured, other := startClusterOf(t, plain.nodes.Program, true), startClusterOf(t, plain.nodes.Program, true)
	otherFile := other.credentials()[0]
	secured.awaitHealthy()
	// This file trusts the right nodes, but has the key of another cluster's client.
	mixedFile := filepath.Join(t.TempDir(), "mixed.pem")
	blocks := regexp.MustCompile(`(?s)-----BEGIN.*?-----END[^\n]*\n`)
	own, foreign := blocks.FindAllString(readFile(t, secured.credentials()[0]), -1), blocks.FindAllString(readFile(t, otherFile), -1)
	if err := os.WriteFile(mixedFile, []byte(foreign[0]+foreign[1]+own[2]), 0o600); err != nil {
		t.Fatal(err)
	}
	fails := func(want string, c *cluster, tlsFile ...string) func(t *testing.T) {
		return func(t *testing.T) {
			args := append([]string{program, "credentials", "15000", strings.Join(c.nodes.AddrList(), ",")}, tlsFile...)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			out, err := exec.CommandContext(ctx, interpreter, args...).CombinedOutput()
			if err == nil || ctx.Err() != nil || !strings.Contains(string(out), want) || strings.Contains(string(out), "waiting for lease") {
				t.Errorf("got %v, want a failure that says %q, without a wait:\n%s", err, want, out)
			}
		}
	}
	runConcurrently(t, map[string]func(t *testing.T){
		"missing":     fails("configure its secret or a certificate", secured),
		"wrong":       fails("credentials are those of this cluster", secured, otherFile),
		"wrong key":   fails("an unauthenticated peer", secured, mixedFile),
		"superfluous": fails("the client has credentials", plain, otherFile),
	})
}
