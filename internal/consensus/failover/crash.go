package failover

import (
	"context"
	"errors"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// When a process crashes, its kernel ends its connections and refuses new ones. A follower that sees
// both need not wait for the timeout. A proxy that reloads looks the same for a moment, and a needless
// election restarts every TTL, so two rules limit this shortcut (rules 24 and 25).
const (
	// refusalGrace is how long a leader may refuse connections before it counts as crashed.
	refusalGrace = 32 * time.Millisecond
	// falseAlarmPause is how long refused connections are ignored after a false alarm, in which the leader refused
	// connections and then responded again within the timeout.
	falseAlarmPause = time.Minute
)

// roundTripsPerReconnect is the number of round trips that a new connection needs: TCP, TLS and the handshake.
const roundTripsPerReconnect = 3

// watchCrashes checks whether the leader has crashed whenever one of the leader's connections ends.
func (d *Detector) watchCrashes(ctx context.Context) {
	var pausedUntil time.Time
	for {
		select {
		case id := <-d.cfg.Disconnected:
			d.setConnectedAt(id, time.Time{})
			term, leads := d.extendDeadlineForReconnect(id)
			if leads && d.checkCrash(ctx, id, term, time.Now().After(pausedUntil)) {
				pausedUntil = time.Now().Add(falseAlarmPause)
			}
		case <-ctx.Done():
			return
		}
	}
}

// extendDeadlineForReconnect reports whether id is the leader. If so, it extends the silence deadline by the time that
// the leader needs to open a new connection.
func (d *Detector) extendDeadlineForReconnect(id string) (term uint64, leads bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if id != d.leader || d.leaderSilent {
		return 0, false
	}
	// A crash ends connections too. The shortest round trip counts, so that a slow period cannot multiply that wait.
	d.silenceDeadline = d.lastHeard.Add(d.cfg.Timeout + roundTripsPerReconnect*d.peer(id).roundTrips.shortest)
	return d.term, true
}

// checkCrash pings the leader until it responds or the timeout has passed. It returns true for a false alarm: the
// leader refused a connection and then responded. Refused connections mark the leader as crashed only if shortcut is
// true.
func (d *Detector) checkCrash(ctx context.Context, leader string, term uint64, shortcut bool) (falseAlarm bool) {
	disconnected := time.Now()
	ctx, cancel := context.WithTimeout(ctx, d.cfg.Timeout+d.cfg.Lag.OwnExtra())
	defer cancel()
	defer d.setLeaderRefused(leader, term, false, false)
	refused := false
	for {
		err := d.cfg.Peers.Ping(ctx, leader)
		if err == nil {
			return refused
		}
		pause := time.Millisecond // retry soon, because the ping probably used another connection that was closing
		if errors.Is(err, ErrRefused) {
			refused = true
			graceLeft := refusalGrace - time.Since(disconnected)
			d.setLeaderRefused(leader, term, shortcut, shortcut && graceLeft <= 0)
			pause = refusalGrace
			if graceLeft > 0 {
				pause = graceLeft
			}
		}
		if !wait.Sleep(ctx, pause) {
			return false
		}
	}
}

// setLeaderRefused records whether the leader refuses connections and whether it counts as crashed. It does nothing if
// the leader or the term has changed.
func (d *Detector) setLeaderRefused(leader string, term uint64, refused, crashed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.leader != leader || d.term != term {
		return
	}
	if crashed != d.leaderCrashed {
		d.signalChange()
	}
	d.leaderRefused, d.leaderCrashed = refused, crashed
}
