package membership

import (
	"math/bits"
	"testing"
)

// foundersModel models a cluster that forms from a list of founders, with no state outside the disks. The list is being
// changed: some processes have the old list and some the new one, and either kind may lead. A change of the voters is
// one atomic event.
type foundersModel struct {
	oldList, newList serverSet // the two lists; the lowest address in a list forms the cluster

	// Each of these fields leaves out or alters one rule.
	changeWhileForming bool      // the list changes while the first cluster is still forming
	mayRevertList      bool      // a process may return to the old list
	probeOnce          bool      // the founders are probed only once, and not again after all were empty
	emptyNeeded        int       // if not 0, this many empty founders suffice to form a cluster
	unlistedVoters     serverSet // unlisted addresses whose disks may vote too
	removeLostEarly    bool      // a lost disk loses its vote although another address has no voter
	demoteEarly        bool      // a removed address loses its vote before every address in the new list votes
}

// voterSet holds the voters of a cluster by address: those whose disk is present, and those whose disk is lost.
type voterSet struct{ present, lost serverSet }

func (v voterSet) all() serverSet { return v.present | v.lost }

type foundersState struct {
	hasNewList serverSet    // processes that have the new list
	members    [2]serverSet // for each cluster, the addresses whose disk belongs to it
	voters     [2]voterSet  // for each cluster, its voters; empty before it forms
	seenEmpty  [2]voterSet  // the empty disks that the first founder has seen, for the old and the new list
}

func (f foundersModel) start() (w foundersState) {
	if !f.changeWhileForming {
		w.members[0], w.voters[0].present = f.oldList, f.oldList
	}
	return w
}

func (foundersModel) normalize(w foundersState) (foundersState, numbering) {
	return w, identityNumbering
}

func (f foundersModel) addresses() serverSet { return f.oldList | f.newList | f.unlistedVoters }

// listOf returns the founders that the process at p is configured with, and the index of that list: 0 for the old list,
// 1 for the new one.
func (f foundersModel) listOf(w *foundersState, p serverNumber) (serverSet, int) {
	if w.hasNewList.has(p) {
		return f.newList, 1
	}
	return f.oldList, 0
}

func (s serverSet) lowest() serverNumber { return serverNumber(bits.TrailingZeros8(uint8(s))) }

// canHaveLeader reports whether a majority of the cluster's voters is present.
func (w *foundersState) canHaveLeader(cluster int) bool {
	return w.voters[cluster].all().hasMajorityIn(w.voters[cluster].present & w.members[cluster])
}

func (f foundersModel) next(w foundersState, add func(foundersState, string, ...any)) {
	for p := range serverNumber(8) {
		if !f.addresses().has(p) {
			continue
		}
		to := w
		to.loseDisk(p)
		f.restart(&to, p)
		add(to, "%d loses its disk and starts with an empty one", p)
		if f.mayRevertList || !w.hasNewList.has(p) {
			to := w
			to.hasNewList ^= 1 << p
			f.restart(&to, p)
			list, _ := f.listOf(&to, p)
			add(to, "%d starts with the list %v", p, list)
		}
		if (w.members[0] | w.members[1]).has(p) {
			continue
		}
		for c := range w.voters {
			if w.voters[c].present.has(p) {
				to := w
				to.members[c] |= 1 << p
				add(to, "%d finds its disk among the founders of cluster %c", p, 'X'+rune(c))
			}
		}
		f.addFormingEvents(w, p, add)
	}
	for c := range w.voters {
		if !w.canHaveLeader(c) {
			continue
		}
		for p := range serverNumber(8) {
			if (w.voters[c].present & w.members[c]).has(p) {
				f.addLeaderEvents(w, c, p, add)
			}
		}
	}
}

// loseDisk replaces the disk at p with an empty one.
func (w *foundersState) loseDisk(p serverNumber) {
	me := serverSet(1) << p
	for _, v := range []*voterSet{&w.voters[0], &w.voters[1], &w.seenEmpty[0], &w.seenEmpty[1]} {
		v.lost |= v.present & me
		v.present &^= me
	}
	w.members[0] &^= me
	w.members[1] &^= me
}

// restart makes the process at p forget the responses that it has received.
func (f foundersModel) restart(w *foundersState, p serverNumber) {
	for i, list := range []serverSet{f.oldList, f.newList} {
		if list.lowest() == p {
			w.seenEmpty[i] = voterSet{}
		}
	}
}

// addFormingEvents adds the events by which the empty server p forms a cluster. It may be slow, so the responses that
// it acts on may be stale.
func (f foundersModel) addFormingEvents(w foundersState, p serverNumber, add func(foundersState, string, ...any)) {
	list, i := f.listOf(&w, p)
	if list.lowest() != p {
		return
	}
	sameList := w.hasNewList
	if i == 0 {
		sameList = ^w.hasNewList
	}
	empty := list & sameList &^ (w.members[0] | w.members[1] | 1<<p)
	seenEmpty := w.seenEmpty[i]
	if f.probeOnce || f.emptyNeeded > 0 {
		for q := range serverNumber(8) {
			if (empty &^ seenEmpty.present).has(q) {
				to := w
				to.seenEmpty[i] = voterSet{seenEmpty.present | 1<<q, seenEmpty.lost &^ (1 << q)}
				add(to, "%d learns that %d is empty and has the same list", p, q)
			}
		}
	} else if empty|1<<p == list {
		// A disk that is empty in both rounds was also empty between them, so all were empty at one moment.
		to := w
		to.seenEmpty[i] = voterSet{present: empty}
		add(to, "%d learns twice that %v are empty and have the same list", p, empty)
	}
	c := 0
	if w.voters[c].all() != 0 {
		c = 1
	}
	if all := seenEmpty.all() | 1<<p; w.voters[c].all() == 0 && (all == list || all.count() == f.emptyNeeded) {
		to := w
		to.members[c] |= 1 << p
		to.voters[c] = voterSet{seenEmpty.present | 1<<p, seenEmpty.lost}
		to.seenEmpty[i] = voterSet{}
		add(to, "%d forms cluster %c with the voters %v", p, 'X'+rune(c), all)
	}
}

// addLeaderEvents adds the events by which a leader changes the voters of its cluster, according to its own list.
func (f foundersModel) addLeaderEvents(w foundersState, c int, leader serverNumber, add func(foundersState, string, ...any)) {
	list, _ := f.listOf(&w, leader)
	v := w.voters[c]
	complete := list&^(v.present&w.members[c]) == 0
	for p := range serverNumber(8) {
		me, to := serverSet(1)<<p, w
		switch {
		case p == leader || !f.addresses().has(p):
			continue
		case v.lost.has(p) && (list&^v.all() == 0 || f.removeLostEarly), v.all().has(p) && !(list | f.unlistedVoters).has(p) && (complete || f.demoteEarly):
			to.voters[c] = voterSet{v.present &^ me, v.lost &^ me}
		case !v.all().has(p) && (list | f.unlistedVoters).has(p) && !w.members[1-c].has(p):
			to.voters[c].present |= me
			to.members[c] |= me
		default:
			continue
		}
		if to.canHaveLeader(c) {
			add(to, "%d, which leads %c and has the list %v, makes the voters %v", leader, 'X'+rune(c), list, to.voters[c].all())
		}
	}
}

func (f foundersModel) checkTwoClusters(w foundersState) string {
	if w.canHaveLeader(0) && w.canHaveLeader(1) {
		return twoClusters
	}
	return ""
}

func TestFounders_Holds(t *testing.T) {
	cases := map[string]foundersModel{
		"the first start":          {oldList: 0b111, newList: 0b111, changeWhileForming: true, probeOnce: true},
		"one more":                 {oldList: 0b0111, newList: 0b1111},
		"from one to four":         {oldList: 0b0010, newList: 0b1111},
		"from four to three":       {oldList: 0b1111, newList: 0b0111},
		"from two to one":          {oldList: 0b11, newList: 0b10},
		"one of two is replaced":   {oldList: 0b011, newList: 0b110},
		"one of three is replaced": {oldList: 0b0111, newList: 0b1110},
	}
	if *searchWideBounds {
		cases["from three to five"] = foundersModel{oldList: 0b01110, newList: 0b11111}
		cases["from five to three"] = foundersModel{oldList: 0b11111, newList: 0b00111}
		cases["one of three is replaced, or back"] = foundersModel{oldList: 0b0111, newList: 0b1110, mayRevertList: true}
		cases["one of four is replaced by two"] = foundersModel{oldList: 0b01111, newList: 0b111110}
		cases["two of five are replaced"] = foundersModel{oldList: 0b0011111, newList: 0b1111100}
	}
	for name, f := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := search(f, maxStates, f.checkTwoClusters)
			if r.violation != "" || (!r.exhaustive && !*searchWideBounds) {
				t.Error(r)
			}
			t.Log(r)
		})
	}
}

func TestFounders_NeedsEveryRule(t *testing.T) {
	for name, m := range map[string]struct {
		foundersModel
		events int
	}{
		"the first founder forms alone if no other responds": {foundersModel{oldList: 0b111, newList: 0b111, changeWhileForming: true, emptyNeeded: 1}, 5},
		"a majority of the list forms the cluster":           {foundersModel{oldList: 0b11111, newList: 0b11111, changeWhileForming: true, emptyNeeded: 3}, 10},
		"unlisted addresses vote":                            {foundersModel{oldList: 0b011, newList: 0b011, unlistedVoters: 0b11100}, 8},
		"lost disks are replaced all at once":                {foundersModel{oldList: 0b11111, newList: 0b00111, removeLostEarly: true}, 11},
		"the list changes during the first start":            {foundersModel{oldList: 0b0111, newList: 0b1110, changeWhileForming: true}, 9},
		"half of the list is taken out":                      {foundersModel{oldList: 0b1111, newList: 0b0011}, 8},
		"the only founder is replaced":                       {foundersModel{oldList: 0b01, newList: 0b10}, 2},
		"two of three are replaced":                          {foundersModel{oldList: 0b00111, newList: 0b11100}, 7},
		"the old list comes back after one became three":     {foundersModel{oldList: 0b001, newList: 0b111, mayRevertList: true}, 6},
		"the founders are probed once":                       {foundersModel{oldList: 0b0111, newList: 0b1110, probeOnce: true}, 11},
		"an address loses its vote before the new ones vote": {foundersModel{oldList: 0b011, newList: 0b110, demoteEarly: true}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			search(m.foundersModel, maxStates, m.checkTwoClusters).expect(t, twoClusters, m.events)
		})
	}
}
