package manual

import (
	"os/exec"
	"strings"
	"testing"
)

var example = strings.ReplaceAll(`# Page

1. A step.

   '''bash
   # not a heading
   word=kept; umask 027
   '''

'''go
func main() {}
'''

## Section

'''text
$ echo $word \
  $(umask)
output, which is no command
'''

'''sql
SELECT 1
'''
`, "'''", "```")

func TestPage_NoticesBlocksThatHaveNotRun(t *testing.T) {
	page, shell := parse("page.md", example), StartShell(t, "test", exec.Command("bash"))
	section := page.Section(t, "Section", 2)
	shell.Run(page.Section(t, "Page", 1)[0])
	shell.Run(section[0], "kept 0027")
	if err := page.CheckComplete(); err == nil || !strings.HasPrefix(err.Error(), "page.md:22:") {
		t.Errorf("got %v, want an error for line 22", err)
	}
	page.Skip(section[1], "needs a database")
	if err := page.CheckComplete(); err != nil {
		t.Error(err)
	}
	if err := page.CheckOrder(); err != nil {
		t.Error(err)
	}
}

func TestPage_NoticesAnotherOrder(t *testing.T) {
	page, shell := parse("page.md", example), StartShell(t, "test", exec.Command("bash"))
	shell.Run(page.Blocks[2].Inside("echo '%s'"), "SELECT 1")
	shell.Run(page.Blocks[0])
	if page.CheckOrder() == nil {
		t.Error("the last block has run first, and that is no error")
	}
}

func TestShell_NoticesEveryFailure(t *testing.T) {
	shell := StartShell(t, "test", exec.Command("bash"))
	for commands, want := range map[string]bool{
		"false\ntrue":              false,
		"false | true":             false,
		"false && true":            false,
		"(false; true) >/dev/null": false,
		"false || true":            true,
		"cat":                      true,
	} {
		if _, ok := shell.Try(Typed("%s", commands)); ok != want {
			t.Errorf("%q: success is %v, want %v", commands, ok, want)
		}
	}
}
