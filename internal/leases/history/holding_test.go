package history

import (
	"fmt"
	"reflect"
	"testing"
	"time"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// addGrant adds a grant that began and ended the given numbers of seconds after noon.
func addGrant(l *Log, name string, token uint64, from, to int) {
	l.Add(Event{Kind: Granted, At: noon.Add(time.Duration(from) * time.Second), Name: name, Owner: "x", Token: token, Waited: time.Second})
	l.Add(Event{Kind: Released, At: noon.Add(time.Duration(to) * time.Second), Name: name, Owner: "x", Token: token})
}

func tokensOf(all []Holding) (tokens []uint64) {
	for _, h := range all {
		tokens = append(tokens, h.Token)
	}
	return tokens
}

// A Log that is restored from a snapshot has the same grants as the original, and handles later events in the same way.
func TestHoldings_SurviveSnapshot(t *testing.T) {
	a, b := New(), New()
	addGrant(a, "job", 1, 0, 5)
	a.Add(Event{Kind: Granted, At: noon.Add(5 * time.Second), Name: "job", Owner: "y", Token: 2, Waited: 3 * time.Second})
	addGrant(a, "other", 3, 6, 7)
	b.Restore(a.Holdings("").Encode())
	for _, l := range []*Log{a, b} {
		l.Add(Event{Kind: Expired, At: noon.Add(time.Minute), Name: "job", Owner: "y", Token: 2})
		got := l.Holdings("job").Ended
		if len(got) != 2 || got[0].Token != 1 || !got[0].Until.Equal(noon.Add(5*time.Second)) || got[0].End != Released {
			t.Fatalf("got %+v, want the grants 1 and 2", got)
		}
		if y := got[1]; !y.Since.Equal(noon.Add(5*time.Second)) || !y.Until.Equal(noon.Add(time.Minute)) || y.Waited != 3*time.Second || y.End != Expired {
			t.Errorf("got %+v, want 55 s of y, for which it had waited 3 s", y)
		}
	}
	if one, two := a.Holdings(""), b.Holdings(""); len(one.Ended) != 3 || !reflect.DeepEqual(tokensOf(one.Ended), tokensOf(two.Ended)) {
		t.Errorf("after a snapshot, the tokens are %v, want %v", tokensOf(two.Ended), tokensOf(one.Ended))
	}
	b.Restore([]byte("of a later version"))
	if all := b.Holdings(""); len(all.Ended)+len(all.Live) != 0 {
		t.Errorf("kept %+v after unreadable notes", all)
	}
}

// A lease that changes owner constantly does not evict the history of other leases. When many leases reach the overall
// limit, the oldest grants are evicted.
func TestHoldings_AreBounded(t *testing.T) {
	l := New()
	addGrant(l, "quiet", 1, 0, 1)
	token := uint64(1)
	for range 2 * maxEndedGrants {
		token++
		addGrant(l, "busy", token, 1, 2)
	}
	if quiet, busy := l.Holdings("quiet").Ended, l.Holdings("busy").Ended; len(quiet) != 1 || len(busy) != maxEndedGrantsPerName || busy[0].Token != token+1-maxEndedGrantsPerName {
		t.Errorf("%d of the quiet lease and %d of the busy one are kept, want 1 and the latest %d", len(quiet), len(busy), maxEndedGrantsPerName)
	}
	for i := range maxEndedGrants {
		token++
		addGrant(l, fmt.Sprint(i), token, 2, 3)
	}
	if all := l.Holdings("").Ended; len(all) != maxEndedGrants || all[0].Name != "0" {
		t.Errorf("%d are kept from %q on, want the latest %d", len(all), all[0].Name, maxEndedGrants)
	}
	if n := len(l.grants.endedByName); n != maxEndedGrants {
		t.Errorf("%d names are kept, want %d", n, maxEndedGrants)
	}
}

func TestGrantStarts_CompactsEndedGrants(t *testing.T) {
	l := New()
	var want []uint64
	for token := uint64(1); token <= 1000; token++ {
		l.Add(Event{Kind: Granted, At: noon, Token: token})
		if token%10 == 0 {
			want = append(want, token)
		}
	}
	for token := uint64(1); token <= 1000; token++ {
		if token%10 != 0 {
			l.Add(Event{Kind: Released, At: noon, Token: token})
		}
	}
	all := l.Holdings("")
	live := decodeNotes(all.Encode()).live
	var got []uint64
	for token := uint64(0); token <= 1001; token++ {
		if since, _ := live.Lookup(token); !since.IsZero() {
			got = append(got, token)
		}
	}
	if !reflect.DeepEqual(got, want) || len(all.Live) > 2*len(want) {
		t.Errorf("live tokens are %v in %d elements, want every tenth", got, len(all.Live))
	}
}
