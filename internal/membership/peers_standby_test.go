package membership

import (
	"slices"
	"testing"
)

func TestDigestMembers_CoversStoredFields(t *testing.T) {
	base := Member{Server: Server{ID: "d", Node: "n", Address: "a:1", Incarnation: 1}}
	for name, c := range map[string]struct {
		change  func(*Member)
		differs bool
	}{
		"disk":            {func(s *Member) { s.ID = "e" }, true},
		"node":            {func(s *Member) { s.Node = "o" }, true},
		"address":         {func(s *Member) { s.Address = "a:2" }, true},
		"incarnation":     {func(s *Member) { s.Incarnation++ }, true},
		"place":           {func(s *Member) { s.Place = "p" }, true},
		"machine":         {func(s *Member) { s.Machine = "m" }, true},
		"zone":            {func(s *Member) { s.Zone = "z" }, true},
		"level":           {func(s *Member) { s.MaxFormatLevel++ }, true},
		"vote":            {func(s *Member) { s.Voter = true }, true},
		"a shifted field": {func(s *Member) { s.ID, s.Node = "dn", "" }, true},
		"progress":        {func(s *Member) { s.Committed, s.LastIndex, s.SchedulingDelay = 9, 9, 9 }, false},
	} {
		changed := base
		c.change(&changed)
		if got := digestMembers([]Member{changed}) != digestMembers([]Member{base}); got != c.differs {
			t.Errorf("%s: the digest differs: %v, want %v", name, got, c.differs)
		}
	}
}

func TestOtherStandbys(t *testing.T) {
	at := func(serverID, address string, voter bool) Member {
		return Member{Server{ID: serverID, Address: address}, voter}
	}
	members := []Member{at("voter", "a", true), at("one", "b", false), at("two", "c", false), at("replaced", "a", false), at("new", "", false)}
	for self, want := range map[string][]string{"voter": nil, "no member": nil, "one": {"two", "new"}} {
		var got []string
		for _, s := range otherStandbys(members, self) {
			got = append(got, s.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s skips %q, want %q", self, got, want)
		}
	}
}
