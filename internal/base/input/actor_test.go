package input

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestActor_NamesTheUserAndTheProcess(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	process := fmt.Sprintf("%.63s/%d", host, os.Getpid())
	for name, c := range map[string]struct{ sudoUser, user, logName, userName, want string }{
		"a shell":      {user: "alice", logName: "other", want: "alice@"},
		"sudo":         {sudoUser: "alice", user: "root", want: "alice@"},
		"cron":         {logName: "backup", want: "backup@"},
		"Windows":      {userName: "Jürgen Groß", want: "Jürgen Groß@"},
		"a container":  {},
		"a line break": {user: "a\r\nb", want: "a??b@"},
		"a long name":  {user: strings.Repeat("x", 1000), want: strings.Repeat("x", 48) + "@"},
	} {
		t.Setenv("SUDO_USER", c.sudoUser)
		t.Setenv("USER", c.user)
		t.Setenv("LOGNAME", c.logName)
		t.Setenv("USERNAME", c.userName)
		if got := Actor(t.Context()); got != c.want+process {
			t.Errorf("%s: got %q, want %q", name, got, c.want+process)
		}
	}
}

func TestWithActor_KeepsOneShortPrintableLine(t *testing.T) {
	for name, want := range map[string]string{
		"":                           "",
		" 李雷 <li@example.com> ":      "李雷 <li@example.com>",
		"\x1b[2J\u009b\u202e\t\x00a": "?[2J????a",
		"a\xffb\u2028c\x7f":          "a?b?c?",
		strings.Repeat("李", 1000):    strings.Repeat("李", 42),
	} {
		if got := Actor(WithActor(t.Context(), name)); got != want {
			t.Errorf("%.40q: got %q, want %q", name, got, want)
		}
	}
}
