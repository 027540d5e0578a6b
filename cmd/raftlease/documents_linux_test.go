package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

var (
	commands = regexp.MustCompile("(?ms)^```(sh|console|ini|cron)\n(.*?)^```$")
	unit     = regexp.MustCompile(`\]\((?:\.\./)+(deploy/[^)]*\.service)\)`) // that a page links to
	indented = regexp.MustCompile(`(?m)^    (?:\$ )?((?:raftlease|curl) .*)`)
	inline   = regexp.MustCompile("`raftlease ([a-z][^`]*)`")

	// elsewhere are commands that a page has besides: the demo (TestCommand_Demo), one
	// for a database (test/external/sql), and those of people who work on raftlease, which
	// .ci/run has or which take hours.
	elsewhere = regexp.MustCompile(`^(go run ./cmd/raftlease demo|\$ raftlease sql check|go test|go -C|make|cd) `)
)

// The commands of the documents, as they are written but for addresses and
// directories. They print what the page shows below them.
func TestDocuments_CommandsWork(t *testing.T) {
	found := 0
	for path, text := range pages(t) {
		for _, m := range indented.FindAllStringSubmatch(commands.ReplaceAllString(text, ""), -1) {
			if !strings.HasPrefix(m[1], "raftlease cluster gone ") { // which needs lost disks
				t.Errorf("%s: %q is not run: put it into a block of sh or console", path, m[1])
			}
		}
		if link := unit.FindStringSubmatch(text); link != nil { // its nodes are there for the whole page
			file, err := os.ReadFile("../../" + link[1])
			if err != nil {
				t.Fatal(err)
			}
			text = "```ini\n" + string(file) + "```\n```sh\nraftlease ls --timeout 1m\n```\n" + text
		}
		var blocks [][]string
		for _, m := range commands.FindAllStringSubmatch(text, -1) {
			if !elsewhere.MatchString(m[2]) {
				blocks = append(blocks, m[1:])
			}
		}
		if found += len(blocks); len(blocks) == 0 {
			continue
		}
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			s := newShell(t)
			if strings.Contains(text, "go install ./cmd/raftlease ") {
				// The shell's deadlines do not allow for compiling or linking, so its install must be up to date.
				install := exec.Command("go", "install", ".")
				install.Env = s.cmd.Env
				if out, err := install.CombinedOutput(); err != nil {
					t.Fatalf("go install: %v\n%s", err, out)
				}
			} else {
				s.feed(s.local.Replace("PATH=/usr/local/bin/:$PATH"))
			}
			for _, b := range blocks {
				s.block(b[0], b[1])
			}
			s.end()
		})
	}
	if found < 5 {
		t.Errorf("%d blocks of commands", found)
	}
}

// The commands in the running text and in tables exist, and have these flags.
func TestDocuments_CommandsAreUnderstood(t *testing.T) {
	found := 0
	for path, text := range pages(t) {
		for _, m := range inline.FindAllStringSubmatch(text, -1) {
			found++
			c := &cli{variables: map[string]string{}}
			cmd, args, err := c.root().Find(strings.Fields(m[1]))
			if err == nil {
				err = cmd.ParseFlags(args)
			}
			if (err != nil && !errors.Is(err, pflag.ErrHelp)) || !cmd.HasParent() {
				t.Errorf("%s: raftlease %s: no such command or flag: %v", path, m[1], err)
			}
		}
	}
	if found == 0 {
		t.Error("no commands found")
	}
}

// pages returns the texts of README.md and docs, by path.
func pages(t testing.TB) map[string]string {
	t.Helper()
	paths := []string{"../../README.md"}
	for _, pattern := range []string{"../../docs/*.md", "../../docs/*/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, found...)
	}
	texts := map[string]string{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		texts[path] = string(text)
	}
	return texts
}
