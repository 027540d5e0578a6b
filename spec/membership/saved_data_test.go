package membership

import "testing"

// savedDataModel passes lease data from one cluster to the next through the cluster record. Each cluster has one voter,
// as at the end of an orderly stop. A process may crash between any two steps, and a write that it has sent may arrive
// at any later time. without names a rule that the servers break.
type savedDataModel struct {
	without string
	wide    bool // the last server's disk may outlive its process too
}

// dataAge relates a copy of the lease data to the last change that a cluster has acknowledged.
type dataAge uint8

const (
	noData dataAge = iota
	exactData
	staleData
	backupData // an operator has chosen it, whatever its age
)

// dataPhase is the next step of a server's process.
type dataPhase uint8

const (
	phaseDown     dataPhase = iota
	phaseClaim              // an empty or restored directory claims the record
	phaseInstall            // it stores its identity and the copy
	phaseUndo               // a retired directory revokes its final record
	phaseUnretire           // it removes the note of its retirement
	phaseLead               // a founder writes the record before its first entry
	phaseServe              // it changes data, or stops Raft
	phaseNote               // it notes its retirement on disk
	phaseSave               // it writes the final record
)

type dataRecord struct {
	owner    serverNumber // the voter
	saved    dataAge
	secret   uint8 // the secret that the copy was encrypted with
	reported bool  // DataLost is set
}

// dataWrite is a compare-and-swap in flight. Any write that takes effect makes all others fail, and removes them.
type dataWrite struct {
	sent   bool
	record dataRecord
	then   dataPhase // the sender's phase afterwards; phaseDown if it has crashed since
}

type dataServer struct {
	phase                    dataPhase
	data                     dataAge
	founded, served, retired bool // on disk
	gone                     bool // according to the registry
	reported                 bool // its identity has the time of a loss
	write                    dataWrite
}

type dataWorld struct {
	record  dataRecord
	servers [3]dataServer
	secret  uint8
	// promised is true from a save until a voter takes over the data, or an operator restores a backup.
	promised bool
}

func (savedDataModel) start() (w dataWorld) {
	w.servers[0] = dataServer{phase: phaseServe, data: exactData, founded: true, served: true}
	return w
}

// normalize forgets the state of servers that can never start again.
func (savedDataModel) normalize(w dataWorld) (dataWorld, numbering) {
	for p, s := range w.servers {
		if s.gone && !s.retired {
			w.servers[p] = dataServer{gone: true, write: s.write}
		}
	}
	return w, identityNumbering
}

func (m savedDataModel) next(w dataWorld, add func(dataWorld, string, ...any)) {
	if w.secret == 0 {
		to := w
		to.secret = 1
		add(to, "the secret is replaced")
	}
	for p := range serverNumber(len(w.servers)) {
		s := w.servers[p]
		if s.write.sent {
			add(w.afterWrite(p), "the write of %v arrives", p)
		}
		if s.phase == phaseDown {
			m.nextWhileDown(w, p, add)
			continue
		}
		to := w
		to.servers[p].phase, to.servers[p].write.then = phaseDown, phaseDown
		if p == 2 && !m.wide {
			to.servers[p].gone, to.servers[p].retired = true, false
		}
		add(to, "the process of %v ends", p)
		if s.write.then == phaseDown { // the process waits for no write
			m.nextWhileRunning(w, p, add)
		}
	}
}

func (w dataWorld) afterWrite(p serverNumber) dataWorld {
	write, before := w.servers[p].write, w.record
	w.record = write.record
	for i := range w.servers {
		w.servers[i].write = dataWrite{}
	}
	if write.then != phaseDown {
		w.servers[p].phase = write.then
	}
	if before.owner == p && before.saved == noData && w.record.saved != noData {
		w.promised = true
	}
	return w
}

func (m savedDataModel) nextWhileDown(w dataWorld, p serverNumber, add func(dataWorld, string, ...any)) {
	s := w.servers[p]
	if p > 0 && s == (dataServer{}) && w.servers[p-1] == (dataServer{}) { // new servers are interchangeable
		return
	}
	if !s.gone && (s.write.sent || s.retired || w.record.owner == p) { // nothing depends on other disks
		to := w
		to.servers[p].gone = true
		add(to, "the disk of %v is reported as gone", p)
	}
	// The report may be wrong for a retired disk. If that disk returns before its replacement, two clusters are expected.
	if s.gone && (!s.retired || w.record.owner == p) {
		return
	}
	to := w
	switch started := &to.servers[p]; {
	case !s.founded:
		started.phase = phaseClaim
	case s.retired && m.without != "undo":
		started.phase = phaseUndo
	case s.served:
		started.phase = phaseServe
	default:
		started.phase = phaseLead
	}
	add(to, "%v starts", p)
	if s == (dataServer{}) {
		to := w
		to.servers[p].data = backupData
		add(to, "an operator restores a backup on %v", p)
	}
}

func (m savedDataModel) nextWhileRunning(w dataWorld, p serverNumber, add func(dataWorld, string, ...any)) {
	s, record := &w.servers[p], w.record
	send := func(to dataRecord, then dataPhase, event string) {
		if to.saved == noData && (s.phase != phaseClaim || s.data == backupData) {
			w.promised = false
		}
		s.write = dataWrite{true, to, then}
		add(w, event, p)
	}
	step := func(then dataPhase, event string) {
		s.phase = then
		add(w, event, p)
	}
	owns, readable := record.owner == p, record.saved != noData && record.secret == w.secret
	lacksSecret := record.saved != noData && !readable && s.data != backupData
	switch phase := s.phase; {
	case (phase == phaseClaim || phase == phaseInstall) && lacksSecret && m.without != "wait for the secret":
	case phase == phaseClaim && owns:
		step(phaseInstall, "%v finds its own claim")
	case phase == phaseClaim && w.servers[record.owner].gone:
		send(m.claim(*s, p, record, readable), phaseInstall, "%v claims the record")
	case phase == phaseInstall && owns:
		s.founded = true
		if readable { // the claim of a restored directory has no copy
			s.data = record.saved
		}
		s.reported = record.reported
		step(phaseLead, "%v fills its directory")
	case phase == phaseUndo && !owns && m.without == "check on return":
		step(phaseServe, "%v ignores the record")
	case phase == phaseUndo && owns && record.saved == noData && m.without == "always write":
		step(phaseUnretire, "%v finds no copy")
	case phase == phaseUndo && owns:
		record.saved = noData
		send(record, phaseUnretire, "%v revokes its final record")
	case phase == phaseUnretire && s.served:
		s.retired = false
		step(phaseServe, "%v is no longer retired")
	case phase == phaseUnretire:
		s.retired = false
		step(phaseLead, "%v is no longer retired")
	case phase == phaseLead && owns:
		stopped := w
		stopped.servers[p].phase = phaseNote
		add(stopped, "%v stops Raft before it has served", p)
		if m.without != "remove before serving" {
			record.saved = noData
		}
		send(record, phaseServe, "%v writes the record as the leader")
	case phase == phaseServe:
		m.nextWhileServing(w, p, add)
	case phase == phaseNote:
		s.retired = m.without != "note first"
		step(phaseSave, "%v notes its retirement")
	case phase == phaseSave && owns && !s.write.sent && (s.data == exactData || s.data == staleData):
		record.saved, record.secret = s.data, w.secret
		send(record, phaseDown, "%v saves its data")
	}
}

// claim returns the record with which the server s, whose number is p, replaces previous.
func (m savedDataModel) claim(s dataServer, p serverNumber, previous dataRecord, readable bool) dataRecord {
	own := dataRecord{owner: p}
	switch {
	case s.data == backupData:
	case readable && m.without == "keep in the claim":
	case readable:
		own.saved, own.secret, own.reported = previous.saved, previous.secret, previous.reported
	default:
		own.reported = m.without != "report missing"
	}
	return own
}

func (m savedDataModel) nextWhileServing(w dataWorld, p serverNumber, add func(dataWorld, string, ...any)) {
	to := w
	to.servers[p].phase = phaseNote
	add(to, "%v stops Raft", p)
	if m.without == "stop first" && w.record.owner == p {
		to := w
		to.record.saved, to.record.secret = w.servers[p].data, w.secret
		add(to, "%v saves its data while it serves", p)
	}
	outdate := func(age *dataAge) {
		if *age == exactData {
			*age = staleData
		}
	}
	outdate(&w.record.saved)
	for i := range w.servers {
		outdate(&w.servers[i].data)
		outdate(&w.servers[i].write.record.saved)
	}
	w.servers[p].data, w.servers[p].served = exactData, true
	add(w, "%v changes the data", p)
}

const (
	staleCopy     = "the record has a stale copy"
	staleCluster  = "a cluster serves beside its successor, or with stale data"
	silentLoss    = "a cluster starts empty and reports no loss"
	copyIsDropped = "the copy is gone before a leader has taken it over"
)

func (w dataWorld) check() string {
	if w.record.saved == staleData {
		return staleCopy
	}
	if w.promised && w.record.saved == noData {
		return copyIsDropped
	}
	for p, s := range w.servers {
		switch {
		case s.phase != phaseServe:
		case s.data == staleData || w.record.owner != serverNumber(p):
			return staleCluster
		case s.data == noData && !s.reported:
			return silentLoss
		}
	}
	return ""
}

func TestSavedData_IsExactOrItsLossIsReported(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	f := search(savedDataModel{wide: *searchWideBounds}, maxStates, dataWorld.check)
	if !f.exhaustive {
		t.Error(f)
	}
	t.Log(f)
}

func TestSavedData_NeedsEveryRule(t *testing.T) {
	for rule, violation := range map[string]string{
		"stop first":            staleCopy,
		"note first":            staleCopy,
		"undo":                  staleCopy,
		"always write":          staleCopy,
		"remove before serving": staleCopy,
		"check on return":       staleCluster,
		"keep in the claim":     copyIsDropped,
		"wait for the secret":   copyIsDropped,
		"report missing":        silentLoss,
	} {
		t.Run(rule, func(t *testing.T) {
			f := search(savedDataModel{without: rule}, maxStates, dataWorld.check)
			if f.violation != violation {
				t.Errorf("want %q, got: %s", violation, f)
			}
			t.Log(f)
		})
	}
}
