package architecture

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/process"
)

const readmePath = repoRoot + "/README.md"

var (
	laptopSettings     = regexp.MustCompile("On a laptop, use `([^`]+)`")
	productionSettings = regexp.MustCompile(`(?s)Dir: .*Founders\([^)]*\)`)
	moduleCommand      = regexp.MustCompile(`(?m)^    go mod .*`)
	commandBlock       = regexp.MustCompile("(?m)^ *```(?:sh|bash|shell|console)\n(?s:.*?)```|^    .*")
	shellComment       = regexp.MustCompile(`(?m)^(?:.*[ \t])?#.*`)
)

// readReadme returns the README, and its program.
func readReadme(t *testing.T) (page, program string) {
	t.Helper()
	text, err := os.ReadFile(readmePath)
	if err != nil {
		t.Fatal(err)
	}
	return string(text), goBlock.FindStringSubmatch(string(text))[1]
}

// An interactive zsh, which is the shell of a Mac, takes a pasted comment for a command or for arguments.
func TestReadme_CommandsHaveNoComments(t *testing.T) {
	for _, path := range []string{readmePath, gettingStartedPath} {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		blocks := commandBlock.FindAllString(string(page), -1)
		if len(blocks) == 0 {
			t.Errorf("%s has no commands", path)
		}
		for _, line := range shellComment.FindAllString(strings.Join(blocks, "\n"), -1) {
			t.Errorf("%s: move the comment into the text: %s", path, line)
		}
	}
}

// A service that follows the README in its order has all packages in its own directory, which is all that Docker sees.
func TestReadme_ServiceNeedsNoClone(t *testing.T) {
	if testing.Short() || runtime.GOOS == "windows" {
		t.Skip("slow: copies the dependencies, and needs a shell")
	}
	t.Parallel()
	page, program := readReadme(t)
	root, err := filepath.Abs(repoRoot)
	if err != nil {
		t.Fatal(err)
	}
	script := `ln -s "$CLONE" raftlease; mkdir service; cd service; go mod init service; printf %s "$PROGRAM" >main.go` + "\n" +
		strings.Join(moduleCommand.FindAllString(page, -1), "\n") + "\n" +
		"rm ../raftlease; GOPROXY=off go list -deps . >/dev/null"
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "GOWORK=off", "CLONE="+root, "PROGRAM="+program)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
}

// The README's program builds as it is. With the README's settings for a laptop, it polls again after a lost lease,
// and exits with 0 on SIGTERM.
func TestReadme_ProgramSurvivesALostLease(t *testing.T) {
	if testing.Short() || runtime.GOOS == "windows" {
		t.Skip("slow: builds a program, and sends it signals")
	}
	t.Parallel()
	page, source := readReadme(t)
	s := newServiceFrom(t, source)
	s.runGo("build", "-o", os.DevNull, ".")

	addr := loopback.Addr(t)
	settings := strings.Replace(laptopSettings.FindStringSubmatch(page)[1], "127.0.0.1:7400", addr, 1)
	if err := os.WriteFile(filepath.Join(s.dir, "main.go"), []byte(productionSettings.ReplaceAllLiteralString(source, settings)), 0o600); err != nil {
		t.Fatal(err)
	}
	s.runGo("build", "-o", "orders", ".")

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.Command(filepath.Join(s.dir, "orders"))
	cmd.Dir = s.dir
	polls := make(chan struct{}, 100)
	replica := process.Options{OnLine: func([]byte) { polls <- struct{}{} }}.Start(t, cmd)
	awaitPoll := func(when string) {
		select {
		case <-polls:
		case <-replica.Done():
			t.Fatalf("the service exits %s:\n%s", when, replica.Log())
		case <-ctx.Done():
			t.Fatalf("the service does not poll %s:\n%s", when, replica.Log())
		}
	}
	awaitPoll("after its start")
	operator, err := client.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer operator.Close()
	if _, err := operator.Break(ctx, "poller"); err != nil {
		t.Fatal(err)
	}
	awaitPoll("after a lost lease")
	replica.Signal(syscall.SIGTERM)
	replica.WantExit(0)
}
