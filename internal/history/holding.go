package history

import (
	"cmp"
	"container/list"
	"slices"
	"time"
)

// Bounds of the grants that are kept when they have ended. Names and owners have at most 255
// bytes each, so all of them take 2 MiB at most.
const (
	keepEnded  = 4096
	keepOfName = 64 // so that a lease that changes hands each second leaves the others theirs
)

// Holding is one grant that has ended. The times are those of the log entries that began and
// ended it, by the clocks of the leaders that wrote them. Entries have an order and clocks may
// differ, so Until can be before Since.
type Holding struct {
	Name   string
	Owner  string
	Token  uint64
	TTL    time.Duration
	Since  time.Time // zero when that is not known
	Until  time.Time
	End    Kind // Released, HandedOver, Expired or Broken
	Waited time.Duration

	Outcome string // see Event; builds without this field skip it in a snapshot
}

// Begun is how a live grant began. The state has the rest.
type Begun struct {
	Token  uint64
	At     int64 // microseconds since 1970; 0 for not known
	Waited int64 // microseconds
}

// Begins are live grants and some that have ended lately, in the order of their tokens. They are only
// ever added to, so a snapshot of a million needs no copy. Nobody may change them.
type Begins []Begun

// Of returns when the grant with this token began, and how long its owner had waited for it;
// zero when that is not known.
func (b Begins) Of(token uint64) (since time.Time, waited time.Duration) {
	i, found := b.find(token)
	if !found || b[i].At == 0 {
		return time.Time{}, 0
	}
	return time.UnixMicro(b[i].At), time.Duration(b[i].Waited) * time.Microsecond
}

func (b Begins) find(token uint64) (int, bool) {
	return slices.BinarySearchFunc(b, token, func(one Begun, token uint64) int { return cmp.Compare(one.Token, token) })
}

// without returns a copy of b that lacks the grants at these positions.
func (b Begins) without(gone []int) Begins {
	b = slices.Clone(b)
	for _, i := range gone {
		b[i].At = 0
	}
	return slices.DeleteFunc(b, func(one Begun) bool { return one.At == 0 })
}

// holdings are the grants of the past, and how the live ones began.
type holdings struct {
	live   Begins
	gone   []int      // positions in live of those that have ended
	ended  *list.List // of Holding, in the order in which they ended
	ofName map[string][]*list.Element
}

func newHoldings() holdings {
	return holdings{ended: list.New(), ofName: map[string][]*list.Element{}}
}

func (h *holdings) begin(e Event) {
	h.live = append(h.live, Begun{e.Token, e.At.UnixMicro(), e.Waited.Microseconds()})
}

// end notes the end of a grant, and returns for how long it was held: at least a millisecond, or 0
// when that is not known.
func (h *holdings) end(e Event) (held time.Duration) {
	since, waited := h.live.Of(e.Token)
	if !since.IsZero() {
		held = max(e.At.Sub(since), time.Millisecond)
		i, _ := h.live.find(e.Token)
		if h.gone = append(h.gone, i); len(h.gone) > len(h.live)/2 {
			h.live, h.gone = h.live.without(h.gone), nil
		}
	}
	h.keep(Holding{Name: e.Name, Owner: e.Owner, Token: e.Token, TTL: e.TTL, Since: since, Until: time.UnixMicro(e.At.UnixMicro()), End: e.Kind, Waited: waited, Outcome: e.Outcome})
	return held
}

func (h *holdings) keep(one Holding) {
	h.ofName[one.Name] = append(h.ofName[one.Name], h.ended.PushBack(one))
	if len(h.ofName[one.Name]) > keepOfName {
		h.forget(one.Name)
	}
	if h.ended.Len() > keepEnded {
		h.forget(h.ended.Front().Value.(Holding).Name)
	}
}

// forget takes out the oldest of a name.
func (h *holdings) forget(name string) {
	all := h.ofName[name]
	h.ended.Remove(all[0])
	if h.ofName[name] = all[1:]; len(all) == 1 {
		delete(h.ofName, name)
	}
}

// Holdings are the grants that a Log knows of, at one moment.
type Holdings struct {
	Ended []Holding // in the order in which they ended
	Live  Begins
	gone  []int // positions in Live
}

// Holdings returns those of the lease name, or with "" all.
func (l *Log) Holdings(name string) Holdings {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := Holdings{Live: l.holdings.live, gone: l.holdings.gone}
	if name != "" {
		for _, e := range l.holdings.ofName[name] {
			all.Ended = append(all.Ended, e.Value.(Holding))
		}
		return all
	}
	for e := l.holdings.ended.Front(); e != nil; e = e.Next() {
		all.Ended = append(all.Ended, e.Value.(Holding))
	}
	return all
}
