package granter

import (
	"slices"
	"time"
)

// Bounds of what is told to people.
const (
	keepNotes    = 4096    // names in notes
	maxLine      = 16      // owners of one line in a Standing
	maxPicture   = 1 << 20 // bytes of names and owners in a Picture
	listenPause  = 500 * time.Millisecond
	listenAtOnce = 4096 // slots looked at without a pause for others
	// mostlyRenewed is the longest ttl of which a new leader assumes that its holder
	// renews: those of AtLeast, and of leases taken by hand, are longer.
	mostlyRenewed = time.Minute
)

// Picture is what only the leader knows of leases, for people to look at. No decision
// rests on it, so no confirm round proves it.
type Picture struct {
	Term   uint64
	Number uint64 // of the latest change in it: the next call asks for what comes after
	// Whole says that leases which are not in it have nothing to tell: nobody waits, and
	// their holders are heard. Else it has only those that changed.
	Whole  bool
	Leases []Standing
	// Missing are the servers that the leader does not hear. A Granter knows none: who
	// knows the members adds them.
	Missing []string
}

// Standing is what the leader knows of one lease besides its record.
type Standing struct {
	Name      string
	Token     uint64        // of the live grant; 0 when free
	Remaining time.Duration // 0 when free
	Line      []string      // owners that wait, each once, the first 16
	Waiting   int           // acquires that wait
	WantedBy  string        // to whom a Handover shall give the lease, "" for nobody
	Silent    bool          // the holder has renewed, and half of that time has passed since
}

// Picture returns the leases that changed after the change with this number, in this
// term, and those that are named. With another term it is Whole; where that would be more
// than a mebibyte, some leases come only when they change.
func (g *Granter) Picture(term, after uint64, names []string) Picture {
	g.listen()
	g.mu.Lock()
	defer g.mu.Unlock()
	changed, known := g.notes.since(after)
	p := Picture{Term: g.cfg.Term, Number: g.notes.number, Whole: term != g.cfg.Term || !known}
	if p.Whole {
		changed = nil
		for name, s := range g.slots {
			if !s.queue.empty() || len(s.handovers) > 0 || s.silent {
				changed = append(changed, name)
			}
		}
	}
	seen := make(map[string]bool, len(changed)+len(names))
	size := 0
	for _, name := range slices.Concat(names, changed) {
		if seen[name] || size > maxPicture {
			continue
		}
		seen[name] = true
		l := g.standing(name)
		size += len(name)
		for _, owner := range l.Line {
			size += len(owner)
		}
		p.Leases = append(p.Leases, l)
	}
	return p
}

// standing returns what is known of name. g.mu is held.
func (g *Granter) standing(name string) Standing {
	s := g.find(name)
	if s == nil {
		return Standing{Name: name}
	}
	st := Standing{
		Name: name, Token: s.token, Remaining: g.remaining(name, s.token), Waiting: s.queue.all.Len(), WantedBy: s.wantedBy(), Silent: s.silent,
	}
	for _, w := range s.inLine(maxLine) {
		st.Line = append(st.Line, w.Owner)
	}
	return st
}

// listen looks for holders that have become silent. Nothing but a Picture needs that, so
// nobody does it while nobody looks.
func (g *Granter) listen() {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.cfg.Clock()
	if now < g.listened+listenPause && g.listened > 0 {
		return
	}
	g.listened = now
	// The heap may change in a pause. Who is missed then is found the next time.
	for i := 0; i < len(g.agenda); i++ {
		if s := g.agenda[i]; s.live && !s.silent && s.deadline-now < s.renewed/2 {
			s.silent = true
			s.notes.add(s.name)
		}
		if i%listenAtOnce == listenAtOnce-1 {
			g.mu.Unlock()
			g.mu.Lock()
		}
	}
}

// heard notes that the holder has renewed for ttl, or 0 that it has not since the grant
// was recorded. Granter.mu is held.
func (s *slot) heard(ttl time.Duration) {
	s.renewed = ttl
	if s.silent {
		s.silent = false
		s.notes.add(s.name)
	}
}

// notes are the names of leases of which a Picture has something new. Guarded by
// Granter.mu.
type notes struct {
	names  [keepNotes]string // the latest, in a ring
	number uint64            // of changes so far
}

func (n *notes) add(name string) {
	n.names[n.number%keepNotes] = name
	n.number++
}

// since returns the names after a number; false when some are forgotten.
func (n *notes) since(after uint64) (names []string, known bool) {
	if after > n.number || n.number-after > keepNotes {
		return nil, false
	}
	for ; after < n.number; after++ {
		names = append(names, n.names[after%keepNotes])
	}
	return names, true
}
