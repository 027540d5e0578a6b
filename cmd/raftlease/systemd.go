package main

import (
	"context"
	"os"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/raftlease/raftlease"
)

// tellSystemd tells systemd, if that started this process, when the node has started, and from
// then on, for a unit with WatchdogSec, that it does not hang. It returns when ctx ends.
func tellSystemd(ctx context.Context, n *raftlease.Node) {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return
	}
	tell := func(state string) { _, _ = daemon.SdNotify(false, state) } // nobody else could be told
	const soon = 100 * time.Millisecond
	tick := time.NewTicker(soon)
	defer tick.Stop()
	for n.Started() != nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
			tell(daemon.SdNotifyStopping)
			return
		}
	}
	tell(daemon.SdNotifyReady)
	if limit, _ := daemon.SdWatchdogEnabled(false); limit > 0 {
		tick.Reset(limit / 3)
	} else {
		tick.Stop()
	}
	for {
		select {
		case <-tick.C:
			n.Status() // needs all that a hanging node would hold
			tell(daemon.SdNotifyWatchdog)
		case <-ctx.Done():
			tell(daemon.SdNotifyStopping)
			return
		}
	}
}
