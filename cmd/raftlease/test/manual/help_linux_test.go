package manual_test

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// Two subshells that follow the help's example must exclude each other, although they share $$.
func TestAcquire_ExampleSeparatesSubshells(t *testing.T) {
	clitest.SkipIfShort(t, "needs bash")
	acquire, _, err := clitest.NewRoot().Find([]string{"acquire"})
	if err != nil {
		t.Fatal(err)
	}
	example := strings.Split(acquire.Example, "\n")
	s := newShell(t)
	s.send(s.testEnvReplacer.Replace("PATH=/usr/local/bin/:$PATH"))
	s.send("export RAFTLEASE_ADDR=" + clitest.OpenSingleNode(t))
	s.send("lock() {\n" + example[0] + "\n" + example[1] + "\n}")
	s.send(`(lock); (lock) || echo "the second exits with $?"`)
	s.finish()
	if !strings.Contains(s.output(), "the second exits with 75") {
		t.Errorf("both subshells hold the lease:\n%s", s.output())
	}
}
