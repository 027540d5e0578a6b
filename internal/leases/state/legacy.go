package state

// KindShorten lowers a grant's recorded TTL, and uses the fields Name, Token and TTL. Only the migration from the first
// release writes this command. A build that does not know it stops at the entry, as it does for any unknown kind.
const KindShorten Kind = 127

func (k Kind) isKnown() bool { return (k > 0 && k < kindEnd) || k == KindShorten }

// Assemble builds a snapshot from the given records, for migration from an earlier format. It does not validate the
// records. To validate them, write the snapshot and read it back with ReadSnapshot.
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

// shorten lowers the recorded TTL of the named grant, and keeps its revision. Only a migrated log has this command. The
// migration cannot simply drop it: members whose snapshots precede the command would record a longer TTL than the
// others. As leaders, they would then confirm renewals that the next leader does not wait for (G3).
func (m *Machine) shorten(c Command) Result {
	old := m.get(c.Name)
	if !old.hasToken(c.Token) {
		return notLiveResult(old)
	}
	l := *old
	l.TTL = min(l.TTL, c.TTL)
	return m.update(&l)
}
