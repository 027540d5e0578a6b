package state

// KindShorten needs Name, Token and TTL. Only the migration from the first release writes it. A
// build that does not know it stops at the entry, as at any unknown kind.
const KindShorten Kind = 127

func (k Kind) known() bool { return k > 0 && k < kindEnd || k == KindShorten }

// Assemble returns the snapshot that has these records, for migration from an earlier format. It
// does not validate them; ReadSnapshot does, when it reads what Write has written.
func Assemble(clusterID string, index, nextToken uint64, records []Lease) *Snapshot {
	s := &Snapshot{contents: newContents(clusterID)}
	s.index, s.nextToken = index, nextToken
	for _, l := range records {
		s.store(&l)
		if l.held() {
			s.liveGrants++
		}
	}
	return s
}

// shorten lowers the recorded TTL of the named grant, and keeps its revision. Only a migrated log has this command.
// Dropping it there would be unsafe: members whose snapshots precede it would record a longer TTL than the others, and
// as leaders confirm renewals that their successor does not wait for (G3).
func (m *Machine) shorten(c Command) Result {
	old := m.get(c.Name)
	if !old.hasToken(c.Token) {
		return notLive(old)
	}
	l := *old
	l.TTL = min(l.TTL, c.TTL)
	return m.update(&l)
}
