package legacy

import (
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/state"
)

// The command kinds of format 1.
const (
	kindAcquire = 1 + iota
	kindRenew
	kindShorten
	kindRelease
	kindExpire
	kindPut
	kindBreak
	kindReclaim
	kindEpoch
)

// maxListLen is the maximum number of commands in an entry, and of grants in an Expire, in both formats.
const maxListLen = 1 << 14

// session is the process that held a grant for its embedded service. The zero value is none.
type session struct {
	node, directory string
	incarnation     uint64
}

func (s session) sameDirectory(t session) bool { return s.node == t.node && s.directory == t.directory }

// translateEntry returns a format 1 entry in the current format, and applies it to the state.
func (m *migration) translateEntry(e *raft.Log) ([]byte, error) {
	d := &decoder{b: e.Data}
	if d.number() != 1 {
		return nil, errMalformed
	}
	entry := state.Entry{Term: d.number()}
	for range d.count(maxListLen) {
		commands, holder := m.readCommand(d)
		for _, c := range commands {
			r := m.machine.ApplyEntry(e.Index, e.Term, state.Entry{Term: entry.Term, Commands: []state.Command{c}})[0]
			m.trackSessions(c, r, holder)
		}
		entry.Commands = append(entry.Commands, commands...)
	}
	if err := d.finish(); err != nil || len(entry.Commands) > maxListLen {
		return nil, errMalformed
	}
	return state.EncodeEntry(entry), nil
}

// readCommand reads one format 1 command and returns the equivalent current commands. For an Acquire it also returns
// the session.
func (m *migration) readCommand(d *decoder) (_ []state.Command, holder session) {
	var c state.Command
	switch d.number() {
	case kindAcquire:
		c = state.Command{Kind: state.KindAcquire, Name: d.string(), Owner: d.string(), TTL: time.Duration(d.number())}
		holder = d.session()
	case kindRenew:
		c = state.Command{Kind: state.KindRenew, Name: d.string(), Owner: d.string(), Token: d.number(), TTL: time.Duration(d.number())}
	case kindShorten:
		c = state.Command{Kind: state.KindShorten, Name: d.string(), Token: d.number(), TTL: time.Duration(d.number())}
	case kindRelease:
		c = state.Command{Kind: state.KindRelease, Name: d.string(), Owner: d.string(), Token: d.number()}
	case kindExpire:
		c.Kind = state.KindExpire
		for range d.count(maxListLen) {
			c.ExpireTargets = append(c.ExpireTargets, state.ExpireTarget{Name: d.string(), Token: d.number(), Revision: d.number()})
		}
	case kindPut:
		c = state.Command{Kind: state.KindPut, Name: d.string(), Token: d.number(), Data: d.bytes()}
	case kindBreak:
		c = state.Command{Kind: state.KindBreak, Name: d.string()}
	case kindReclaim:
		return m.reclaim(d.session()), holder
	case kindEpoch:
		c.Kind = state.KindEpoch
	default:
		d.fail()
		return nil, holder
	}
	return []state.Command{c}, holder
}

// reclaim returns the Expire commands that end the grants of earlier processes in the data directory of s.
func (m *migration) reclaim(s session) (commands []state.Command) {
	var ends []state.ExpireTarget
	for _, name := range slices.Sorted(maps.Keys(m.sessions)) {
		if holder := m.sessions[name]; holder.sameDirectory(s) && holder.incarnation < s.incarnation {
			l, _ := m.machine.Get(name)
			ends = append(ends, state.ExpireTarget{Name: name, Token: l.Token, Revision: l.Revision})
		}
	}
	for part := range slices.Chunk(ends, maxListLen) {
		commands = append(commands, state.Command{Kind: state.KindExpire, ExpireTargets: part})
	}
	return commands
}

// trackSessions updates the sessions of the grants by the rules of the first release.
func (m *migration) trackSessions(c state.Command, r state.Result, holder session) {
	for _, l := range r.Ended {
		delete(m.sessions, l.Name)
	}
	if c.Kind != state.KindAcquire || r.Code != state.OK {
		return
	}
	switch before := m.sessions[c.Name]; {
	case holder == session{}, !r.New && !before.sameDirectory(holder): // no single process holds it
		delete(m.sessions, c.Name)
	case r.New, holder.incarnation > before.incarnation:
		m.sessions[c.Name] = holder
	}
}
