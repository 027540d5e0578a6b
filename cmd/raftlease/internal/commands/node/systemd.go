package node

import (
	"context"
	"os"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/raftlease/raftlease"
)

// notifySystemd sends readiness and stop notifications if systemd started this process. For a unit with
// WatchdogSec it also sends keep-alives. It returns when ctx ends.
func notifySystemd(ctx context.Context, n *raftlease.Node) {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return
	}
	notify := func(state string) { _, _ = daemon.SdNotify(false, state) } // best effort
	const startPollInterval = 100 * time.Millisecond
	tick := time.NewTicker(startPollInterval)
	defer tick.Stop()
	for n.Started() != nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
			notify(daemon.SdNotifyStopping)
			return
		}
	}
	notify(daemon.SdNotifyReady)
	if limit, _ := daemon.SdWatchdogEnabled(false); limit > 0 { // fails only for values that systemd never sets
		tick.Reset(limit / 3)
	} else {
		tick.Stop()
	}
	for {
		select {
		case <-tick.C:
			n.Status() // blocks if the node is deadlocked
			notify(daemon.SdNotifyWatchdog)
		case <-ctx.Done():
			notify(daemon.SdNotifyStopping)
			return
		}
	}
}
