package membership

import (
	"fmt"
	"testing"
)

func TestCompareSettings(t *testing.T) {
	own := ProbeResponse{From: Server{Node: "a"}, Settings: Settings{Voters: 3, Rules: "1f", Timing: "fast"}}
	for _, c := range []struct {
		other ProbeResponse
		want  string
	}{
		{ProbeResponse{FounderAddresses: []string{"b:1", "c:1"}}, `node "b" has the founders b:1,c:1, but node "a" has none`},
		{ProbeResponse{Settings: Settings{Voters: 3, Rules: "1f", Timing: "fast"}}, "<nil>"},
		{ProbeResponse{Settings: Settings{Voters: 3, Rules: "1f", Timing: "default"}}, `node "b" has the timing default, but node "a" has fast`},
		{ProbeResponse{Settings: Settings{Voters: 1, Rules: "1f"}}, `node "b" has the voter limit 1, but node "a" has 3`},
		{ProbeResponse{Settings: Settings{Voters: 3}}, `node "b" has the access rules none, but node "a" has 1f`},
	} {
		c.other.From.Node = "b"
		if got := fmt.Sprint(compareSettings(own, c.other)); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
