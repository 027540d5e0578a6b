package cli

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// Under cron, any output becomes a mail, so a variable that was only inherited must cause no warning.
func TestWarnOfNotifyUnit_OnlyInTheUnitsOwnProcess(t *testing.T) {
	own, parent := strconv.Itoa(os.Getpid()), strconv.Itoa(os.Getppid())
	for name, c := range map[string]struct {
		socket, execPID, watchdogPID string
		warns                        bool
	}{
		"Type=notify":                    {"notify", own, "", true},
		"WatchdogSec":                    {"notify", own, own, true},
		"WatchdogSec before systemd 248": {"notify", "", own, true},
		"a child of the unit's process":  {"notify", parent, parent, false},
		"only the socket is inherited":   {"notify", "", "", false},
		"Type=simple":                    {"", own, "", false},
	} {
		env := map[string]string{"NOTIFY_SOCKET": c.socket, "SYSTEMD_EXEC_PID": c.execPID, "WATCHDOG_PID": c.watchdogPID}
		var stderr strings.Builder
		New(Streams{Err: &stderr}, func(variable string) (string, bool) { return env[variable], env[variable] != "" }).WarnOfNotifyUnit()
		if strings.Contains(stderr.String(), "Type=notify") != c.warns {
			t.Errorf("%s: the command printed %q", name, stderr.String())
		}
	}
}
