package cli

import (
	"os"
	"strconv"
)

// WarnOfNotifyUnit warns if systemd has started this very process, and may expect notifications from it. It is for the
// commands that stay running, and send none.
//
// NOTIFY_SOCKET alone does not show that, because all descendants of a unit's process inherit it, and cron would mail
// the warning. systemd names the process in SYSTEMD_EXEC_PID since version 248, and in WATCHDOG_PID if the unit has WatchdogSec.
func (c *Invocation) WarnOfNotifyUnit() {
	namesThisProcess := func(variable string) bool {
		pid, _ := c.LookupEnv(variable)
		return pid == strconv.Itoa(os.Getpid())
	}
	startedBySystemd := namesThisProcess("SYSTEMD_EXEC_PID") || namesThisProcess("WATCHDOG_PID")
	if socket, _ := c.LookupEnv("NOTIFY_SOCKET"); socket != "" && startedBySystemd {
		c.Warn("this command sends systemd no notifications: if the unit has Type=notify or WatchdogSec, remove them, or systemd keeps restarting it")
	}
}
