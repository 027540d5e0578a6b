package membership

import (
	"fmt"
	"testing"
)

func TestCompareSettings(t *testing.T) {
	own := Greeting{From: Server{Node: "a"}, Settings: &Settings{Voters: 3, Rules: "1f"}}
	for _, c := range []struct {
		other Greeting
		want  string
	}{
		{Greeting{Settings: &Settings{Voters: 3, Rules: "1f"}}, "<nil>"},
		{Greeting{}, "<nil>"}, // an earlier version
		{Greeting{Addresses: []string{"b:1", "c:1"}}, `node "b" has the founders b:1,c:1, but node "a" has none`},
		{Greeting{Settings: &Settings{Voters: 1, Rules: "1f"}}, `node "b" has the voter limit 1, but node "a" has 3`},
		{Greeting{Settings: &Settings{Voters: 3}}, `node "b" has the access rules none, but node "a" has 1f`},
	} {
		c.other.From.Node = "b"
		if got := fmt.Sprint(compareSettings(own, c.other)); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
