package failover

import (
	"context"
	"errors"
	"time"
)

// When a process crashes, its kernel ends its connections and refuses new ones. A follower that sees
// both need not wait for the timeout. A proxy that reloads looks the same for a moment, and a needless
// election restarts every TTL, so two rules limit this shortcut (rules 24 and 25).
const (
	// refusalGrace is how long a leader may refuse connections before it counts as crashed.
	refusalGrace = 32 * time.Millisecond
	// falseAlarmPause is how long the shortcut is off after a leader has refused connections and then
	// responded again within the timeout.
	falseAlarmPause = time.Minute
)

// reconnectTrips is the number of round trips that a new connection needs: TCP, TLS and the handshake.
const reconnectTrips = 3

// watchCrashes examines the leader whenever one of its connections ends.
func (d *Detector) watchCrashes(ctx context.Context) {
	var pausedUntil time.Time
	for {
		select {
		case id := <-d.cfg.Disconnected:
			d.setConnected(id, time.Time{})
			term, leads := d.awaitReconnect(id)
			if leads && d.checkCrash(ctx, id, term, time.Now().After(pausedUntil)) {
				pausedUntil = time.Now().Add(falseAlarmPause)
			}
		case <-ctx.Done():
			return
		}
	}
}

// awaitReconnect reports whether id is the leader, and if so gives it time to open a new connection.
func (d *Detector) awaitReconnect(id string) (term uint64, leads bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if id != d.leader || d.silent {
		return 0, false
	}
	d.setDeadline(d.lastHeard.Add(d.cfg.Timeout + d.roundTrips(id, 1+reconnectTrips)))
	return d.term, true
}

// checkCrash pings the leader until it responds or the timeout has passed, and reports a false alarm.
// Refusals count only if shortcut is set.
func (d *Detector) checkCrash(ctx context.Context, leader string, term uint64, shortcut bool) (falseAlarm bool) {
	disconnected := time.Now()
	ctx, cancel := context.WithTimeout(ctx, d.cfg.Timeout+d.cfg.Lag.OwnExtra())
	defer cancel()
	defer d.setRefused(leader, term, false, false)
	refused := false
	for {
		err := d.cfg.Peers.Ping(ctx, leader)
		if err == nil {
			return refused
		}
		pause := time.Millisecond // the ping has used a connection that was ending too
		if errors.Is(err, ErrRefused) {
			refused = true
			graceLeft := refusalGrace - time.Since(disconnected)
			d.setRefused(leader, term, shortcut, shortcut && graceLeft <= 0)
			pause = refusalGrace
			if graceLeft > 0 {
				pause = graceLeft
			}
		}
		if !sleep(ctx, pause) {
			return false
		}
	}
}

// setRefused records the result of a ping, if this server still follows that leader.
func (d *Detector) setRefused(leader string, term uint64, refused, crashed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.leader != leader || d.term != term {
		return
	}
	if crashed != d.crashed {
		d.broadcast()
	}
	d.refused, d.crashed = refused, crashed
}
