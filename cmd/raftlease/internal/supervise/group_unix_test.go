//go:build unix && !linux

package supervise

import (
	"fmt"
	"os"
	"syscall"
	"testing"
)

func TestKeeper_TerminalCannotSuspendIt(t *testing.T) {
	tr := startTree(t)
	for _, s := range []os.Signal{syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU} {
		if err := tr.keeper.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	fmt.Fprintln(tr.orders, "stop")
	tr.assertEndsWith(t, "failed: true <nil>")
}
