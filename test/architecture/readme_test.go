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
)

const readmePath = repoRoot + "/README.md"

var (
	openCall      = regexp.MustCompile(`(?s)store, err := raftlease\.Open\(.*?\}\)\n`)
	loggedAddress = regexp.MustCompile(`node is listening .* addr=(\S+)`)
	moduleCommand = regexp.MustCompile(`(?m)^go mod .*`)
	commandBlock  = regexp.MustCompile("(?m)^ *```(?:sh|bash|shell|console)\n(?s:.*?)```|^    .*")
	shellComment  = regexp.MustCompile(`(?m)^(?:.*[ \t])?#.*`)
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

// The README's program runs as printed, and prints what the README shows. After a restart, it polls again after a lost
// lease, and exits with 0 on SIGTERM.
func TestReadme_ProgramRunsAsPrinted(t *testing.T) {
	if testing.Short() || runtime.GOOS == "windows" {
		t.Skip("slow: builds a program, and sends it signals")
	}
	t.Parallel()
	page, source := readReadme(t)
	s := newServiceFrom(t, source)
	s.runGo("build", "-o", "orders", ".")
	_, afterCommands, _ := strings.Cut(page, "\ngo run .\n")
	shown := shownLines(t, afterCommands)
	if len(shown) != 2 {
		t.Fatalf("the README shows %q, want a line for the start and one for the stop", shown)
	}
	polling, stopped := shown[0], shown[1]

	out := newOutput(t)
	replica := out.start(exec.Command(filepath.Join(s.dir, "orders")))
	out.want(polling)
	replica.Signal(os.Interrupt)
	out.want(stopped)
	replica.WantExit(0)
	if rest := out.unchecked(); rest != "" {
		t.Fatalf("the program also prints %q", rest)
	}

	replica = out.start(exec.Command(filepath.Join(s.dir, "orders")))
	out.want(polling)
	await(t, "the node logs its address", func() bool { return loggedAddress.MatchString(replica.Log()) })
	operator, err := client.Dial(loggedAddress.FindStringSubmatch(replica.Log())[1])
	if err != nil {
		t.Fatal(err)
	}
	defer operator.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if _, err := operator.Break(ctx, "orders/poller"); err != nil {
		t.Fatal(err)
	}
	out.want(stopped)
	out.want(polling)
	replica.Signal(syscall.SIGTERM)
	out.want(stopped)
	replica.WantExit(0)
}

// The settings for three replicas need three hosts, so this test only builds the program with them.
func TestReadme_ProgramBuildsForThreeReplicas(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: builds a program")
	}
	t.Parallel()
	page, source := readReadme(t)
	source = openCall.ReplaceAllLiteralString(source, goBlock.FindAllStringSubmatch(page, -1)[1][1])
	if !strings.Contains(source, "raftlease.Founders(") || strings.Contains(source, "raftlease.Alone(") {
		t.Fatalf("the second Go block does not replace the program's call of Open:\n%s", source)
	}
	newServiceFrom(t, source).runGo("build", "-o", os.DevNull, ".")
}
