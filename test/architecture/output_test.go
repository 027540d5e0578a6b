package architecture

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

var (
	textBlock = regexp.MustCompile("(?ms)^```text\n(.*?)\n```$")
	number    = regexp.MustCompile(`\d+`)
)

var await = poll.Every(10*time.Millisecond, 2*time.Minute)

// shownLines returns the lines of the first block of output in a part of a page.
func shownLines(t *testing.T, text string) []string {
	t.Helper()
	m := textBlock.FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("no output is shown in:\n%s", text)
	}
	return strings.Split(m[1], "\n")
}

// output collects the standard output of a page's programs. They write to one file, which keeps their lines in order,
// as the reader's terminal does.
type output struct {
	t         *testing.T
	file      *os.File
	checked   int // bytes of the file
	processes []*process.Process
}

func newOutput(t *testing.T) *output {
	t.Helper()
	file, err := os.OpenFile(filepath.Join(t.TempDir(), "output"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return &output{t: t, file: file}
}

// start runs cmd in the directory of its program.
func (o *output) start(cmd *exec.Cmd) *process.Process {
	cmd.Dir, cmd.Stdout = filepath.Dir(cmd.Path), o.file
	p := process.Start(o.t, cmd)
	o.processes = append(o.processes, p)
	return p
}

// unchecked returns what was printed after the last line that want has checked.
func (o *output) unchecked() string {
	o.t.Helper()
	text, err := os.ReadFile(o.file.Name())
	if err != nil {
		o.t.Fatal(err)
	}
	return string(text[o.checked:])
}

// want waits for the next line, checks that it is the shown one apart from its numbers, and returns those.
func (o *output) want(shown string) (numbers []string) {
	o.t.Helper()
	await(o.t, "a program prints "+shown, func() bool { return strings.Contains(o.unchecked(), "\n") }, func() {
		for _, p := range o.processes {
			o.t.Log(p.Log())
		}
	})
	line, _, _ := strings.Cut(o.unchecked(), "\n")
	o.checked += len(line) + 1
	if number.ReplaceAllString(line, "0") != number.ReplaceAllString(shown, "0") {
		o.t.Fatalf("a program prints %q, and the page shows %q", line, shown)
	}
	return number.FindAllString(line, -1)
}
