package legacy

import (
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/leases/state"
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

// maxListLen limits the commands in an entry and the grants in an Expire command. It is the same in format 1 and in the
// current format.
const maxListLen = 1 << 14

// session identifies the node process that held a grant on behalf of its embedding service. The zero value means that
// the grant has no session.
type session struct {
	node, directory string
	incarnation     uint64
}

func (s session) sameDirectory(t session) bool { return s.node == t.node && s.directory == t.directory }

// translateEntry returns a format 1 entry in the current format, and applies it to the state.
func (m *migration) translateEntry(e *raft.Log) ([]byte, error) {
	d := &decoder{unread: e.Data}
	if d.readNumber() != 1 {
		return nil, errMalformed
	}
	entry := state.Entry{Term: d.readNumber()}
	for range d.readListLength(maxListLen) {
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

// readCommand reads one format 1 command and returns the equivalent commands in the current format. For an Acquire it
// also returns the session of the holder.
func (m *migration) readCommand(d *decoder) (_ []state.Command, holder session) {
	var c state.Command
	switch d.readNumber() {
	case kindAcquire:
		c = state.Command{Kind: state.KindAcquire, Name: d.readString(), Owner: d.readString(), TTL: time.Duration(d.readNumber())}
		holder = d.readSession()
	case kindRenew:
		c = state.Command{Kind: state.KindRenew, Name: d.readString(), Owner: d.readString(), Token: d.readNumber(), TTL: time.Duration(d.readNumber())}
	case kindShorten:
		c = state.Command{Kind: state.KindShorten, Name: d.readString(), Token: d.readNumber(), TTL: time.Duration(d.readNumber())}
	case kindRelease:
		c = state.Command{Kind: state.KindRelease, Name: d.readString(), Owner: d.readString(), Token: d.readNumber()}
	case kindExpire:
		c.Kind = state.KindExpire
		for range d.readListLength(maxListLen) {
			c.ExpireTargets = append(c.ExpireTargets, state.ExpireTarget{Name: d.readString(), Token: d.readNumber(), Revision: d.readNumber()})
		}
	case kindPut:
		c = state.Command{Kind: state.KindPut, Name: d.readString(), Token: d.readNumber(), Data: d.readBytes()}
	case kindBreak:
		c = state.Command{Kind: state.KindBreak, Name: d.readString()}
	case kindReclaim:
		return m.translateReclaim(d.readSession()), holder
	case kindEpoch:
		c.Kind = state.KindEpoch
	default:
		d.fail()
		return nil, holder
	}
	return []state.Command{c}, holder
}

// translateReclaim returns the Expire commands that replace a Reclaim command. They end the grants held by earlier
// processes that used the same data directory as s.
func (m *migration) translateReclaim(s session) (commands []state.Command) {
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

// trackSessions updates m.sessions after command c had result r, following the rules of the first release.
func (m *migration) trackSessions(c state.Command, r state.Result, holder session) {
	for _, l := range r.Ended {
		delete(m.sessions, l.Name)
	}
	if c.Kind != state.KindAcquire || r.Code != state.OK {
		return
	}
	switch before := m.sessions[c.Name]; {
	case holder == session{}, !r.New && !before.sameDirectory(holder): // the grant belongs to no single process
		delete(m.sessions, c.Name)
	case r.New, holder.incarnation > before.incarnation:
		m.sessions[c.Name] = holder
	}
}
