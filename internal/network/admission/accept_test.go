package admission

import (
	"net"
	"strconv"
	"testing"
)

// namedConn is a connection whose Close appends its name to closed.
type namedConn struct {
	net.Conn
	name   string
	closed *string
}

func (g namedConn) Close() error {
	*g.closed += g.name
	return nil
}

// A flood from one host neither delays nor evicts the connections of another.
func TestAcceptQueue_HostsTakeTurns(t *testing.T) {
	q := NewAcceptQueue(5)
	var served, closed string
	add := func(names ...string) {
		for _, name := range names {
			q.Add(namedConn{name: name, closed: &closed}, name[:1])
		}
	}
	add("a1", "z1", "z2", "z3", "z4", "z5", "a2")
	for range 4 {
		served += q.Next().(namedConn).name
	}
	if served != "a1z3a2z4" || closed != "z1z2" {
		t.Errorf("served %s and closed %s, want a1z3a2z4 and z1z2", served, closed)
	}
	q.Close()
	add("a3")
	if next := q.Next(); next != nil || closed != "z1z2z5a3" {
		t.Errorf("after Close: got %v and closed %s, want none and z1z2z5a3", next, closed)
	}
}

// A member that shares its address with the source of a flood does not wait behind the whole flood.
func TestAcceptQueue_ALongQueueServesTheNewest(t *testing.T) {
	q := NewAcceptQueue(2 * lifoThreshold)
	for i := range lifoThreshold + 2 {
		q.Add(namedConn{name: strconv.Itoa(i)}, "z")
	}
	q.Add(namedConn{name: "-1"}, "a")
	for _, want := range []int{lifoThreshold + 1, -1, lifoThreshold, 0, 1} {
		if got := q.Next().(namedConn).name; got != strconv.Itoa(want) {
			t.Errorf("served %s, want %d", got, want)
		}
	}
}
