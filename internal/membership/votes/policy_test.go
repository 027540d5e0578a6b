package votes

import (
	"reflect"
	"strings"
	"testing"
)

func TestAgreed(t *testing.T) {
	list := func(founders string) Policy { return Policy{Founders: strings.Split(founders, "")} }
	number := func(n int) Policy { return Policy{Registry: true, Voters: n} }
	abc, none := list("abc"), Policy{}
	for _, c := range []struct {
		name   string
		own    Policy
		others []Policy
		voters int
		want   Policy // none for no change
	}{
		{"all have the same list", abc, []Policy{abc, abc}, 3, abc},
		{"the leader's list is wrong", list("c"), []Policy{abc, abc}, 3, abc},
		{"a follower's list is wrong", abc, []Policy{list("c"), abc}, 3, abc},
		{"two lists and a silent voter", list("c"), []Policy{abc}, 3, none},
		{"three lists", list("a"), []Policy{list("b"), abc}, 3, none},
		{"the only voter has a new list", abc, nil, 1, abc},
		{"voters without an opinion do not count", abc, []Policy{none, none}, 3, abc},
		{"only the leader has a registry", number(3), []Policy{abc, abc}, 3, none},
		{"only the leader has no registry", list("c"), []Policy{number(3), number(3)}, 3, none},
		{"the leader is configured to be alone", Policy{Voters: 1}, []Policy{abc, abc}, 3, abc},
		{"the leader's number is too low", number(1), []Policy{number(3), number(3)}, 3, number(3)},
		{"the leader's number is too high", number(5), []Policy{number(3), number(3)}, 3, number(3)},
		{"a majority has a new number", number(3), []Policy{number(5), number(5)}, 3, number(5)},
		{"two numbers and a silent voter", number(1), []Policy{number(3)}, 3, number(3)},
		{"two numbers after a voter was removed", number(1), []Policy{number(3)}, 2, number(3)},
		{"the others do not report their number", number(5), []Policy{number(0), number(0)}, 3, number(5)},
	} {
		got, ok := Agreed(c.own, c.others, c.voters)
		if !reflect.DeepEqual(got, c.want) || ok == reflect.DeepEqual(c.want, none) {
			t.Errorf("%s: got %+v, %v, want %+v", c.name, got, ok, c.want)
		}
	}
}
