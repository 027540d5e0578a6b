package client

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/transport/rpc"
	"github.com/raftlease/raftlease/transport/secure"
)

// Logger receives a client's log messages. [*log/slog.Logger] implements it. The arguments after msg
// are alternating keys and values.
type Logger interface {
	Info(msg string, args ...any)
	Warn(msg string, args ...any)
}

// patience is how long calls go unanswered before that is told, unless nobody can be connected to.
// A change of leader takes less.
const patience = 3 * time.Second

// outage tells that no member answers, and that one does again: calls that wait for ever say nothing
// by themselves. Safe for concurrent use.
type outage struct {
	log Logger
	on  atomic.Bool // an attempt has failed since the last answer

	mu    sync.Mutex
	begun time.Time // with that attempt
	gone  []*member // could not be connected to since then, the last time
	up    time.Time // since when some member is not gone, zero when that was never known
	told  trouble

	others []*member // have said since then, the last time, that they are in another cluster
	lost   time.Time // since when that is all members; zero if it is not
}

// replaced reports whether the cluster is gone for good: for a while all members have said that they
// are in another one. Its disks were lost, and who starts now belongs to the new one.
func (o *outage) replaced() bool {
	if !o.on.Load() {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.lost.IsZero() && time.Since(o.lost) > patience
}

type trouble int

const (
	none trouble = iota
	unreachable
	unanswered
)

// failed notes an attempt at one of all that had no answer, and tells of it if that is news.
func (o *outage) failed(all *members, m *member, effect effect, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.on.Swap(true) {
		o.begun = time.Now()
	}
	same := func(other *member) bool { return other == m }
	o.gone, o.others = slices.DeleteFunc(o.gone, same), slices.DeleteFunc(o.others, same)
	if rpc.IsOtherCluster(err) {
		o.others = append(o.others, m)
	}
	switch {
	case !all.within(o.others):
		o.lost = time.Time{}
	case o.lost.IsZero():
		o.lost = time.Now()
	}
	if effect == notSent {
		o.gone = append(o.gone, m)
	} else if o.up.IsZero() {
		o.up = time.Now()
	}
	is := o.told
	switch {
	case all.within(o.gone):
		is, o.up = unreachable, time.Time{}
	case time.Since(o.begun) > patience && time.Since(o.up) > patience:
		is = unanswered
	}
	if is != o.told {
		o.told = is
		msg := "no cluster member is responding, retrying"
		if _, denied := errors.AsType[*secure.DeniedError](err); denied {
			msg = "authentication with the cluster failed"
		} else if is == unanswered {
			msg = "the cluster has no leader or is not responding, retrying"
		}
		o.log.Warn(msg, "member", m.addr, "err", err)
	}
}

// over notes an answer.
func (o *outage) over() {
	if !o.on.Load() { // most answers write nothing that is shared
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.told != none {
		o.log.Info("cluster is responding again", "after", time.Since(o.begun).Round(time.Millisecond))
	}
	o.gone, o.up, o.told = nil, time.Time{}, none
	o.others, o.lost = nil, time.Time{}
	o.on.Store(false)
}
