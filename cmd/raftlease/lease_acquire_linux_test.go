package main

import (
	"strings"
	"testing"
)

// Two subshells that follow the help's example must exclude each other, although they share $$.
func TestAcquire_ExampleSeparatesSubshells(t *testing.T) {
	skipIfShort(t, "needs bash")
	example := strings.Split((&cli{}).acquireCommand().Example, "\n")
	s := newShell(t)
	s.send(s.testEnvReplacer.Replace("PATH=/usr/local/bin/:$PATH"))
	s.send("export RAFTLEASE_ADDR=" + openSingleNode(t))
	s.send("lock() {\n" + example[0] + "\n" + example[1] + "\n}")
	s.send(`(lock); (lock) || echo "the second exits with $?"`)
	s.finish()
	if !strings.Contains(s.output(), "the second exits with 75") {
		t.Errorf("both subshells hold the lease:\n%s", s.output())
	}
}
