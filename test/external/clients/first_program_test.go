package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/process"
)

// firstProgram is text that only the first program of a README has.
const firstProgram = "working with token"

// checkFirstPrograms follows a client's README as printed, against three nodes with a secret. It saves the first program
// as file. lock is the README's example of a lock, which then takes the place of that program's last line, and prints "paid 7".
func checkFirstPrograms(t *testing.T, command, readme, lock, interpreter, file string) {
	c, text := startClusterOf(t, command, true), readFile(t, readme)
	c.awaitHealthy()
	inShell := func(program ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program[0], program[1:]...)
		cmd.Dir = filepath.Dir(file)
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(command)+string(filepath.ListSeparator)+os.Getenv("PATH"),
			"RAFTLEASE_SECRET="+strings.TrimSpace(readFile(t, c.secretFile)), "RAFTLEASE_ADDR="+strings.Join(c.nodes.AddrList(), ","))
		return cmd
	}
	c.output(inShell("sh", "-c", codeBlock(t, text, "secret --curl")))
	code := codeBlock(t, text, firstProgram)
	c.writeFile(file, code)

	works := func(p *process.Process) bool {
		return regexp.MustCompile(`working with token \d+`).MatchString(p.Log())
	}
	first := process.Start(t, inShell(interpreter, file))
	eventually(t, "the first copy works", func() bool { return works(first) })
	second := process.Start(t, inShell(interpreter, file))
	eventually(t, "the first copy goes on", func() bool { return strings.Count(first.Log(), firstProgram) > 3 })
	if works(second) {
		t.Fatal("both copies work")
	}
	first.Signal(os.Interrupt)
	eventually(t, "the second copy takes over", func() bool { return works(second) })

	lastLine := strings.LastIndex(strings.TrimSpace(code), "\n")
	c.writeFile(file, code[:lastLine]+lock)
	process.Start(t, inShell(interpreter, file)).WantExit(0, "paid 7")
}
