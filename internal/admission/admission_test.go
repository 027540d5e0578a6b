package admission

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/raftlease/raftlease/test/bubble"
)

// fakeConn is a connection that always has input, and whose Close appends its name to closed.
type fakeConn struct {
	net.Conn
	name   string
	closed *[]string
}

func (c fakeConn) Close() error { *c.closed = append(*c.closed, c.name); return nil }

func (c fakeConn) Read(b []byte) (int, error) { return len(b), nil }

// A full set evicts the longest-idle connection of the host that has the most.
func TestConns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var closed []string
		s := NewConns(4, nil, nil)
		add := func(name, from string) *Conn {
			time.Sleep(time.Second)
			c, _ := s.Add(fakeConn{name: name, closed: &closed}, from)
			return c
		}
		add("honest", "x")
		busy := add("first", "y")
		add("second", "y")
		add("third", "y")
		if _, err := busy.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		add("fourth", "y") // evicts the second, because the first has just been read
		if want := []string{"second"}; !slices.Equal(closed, want) {
			t.Errorf("closed %v, want %v", closed, want)
		}
		busy.Close()
		busy.Close()
		add("fifth", "z")
		open, _, _ := s.Use()
		if want := []string{"second", "first", "first"}; !slices.Equal(closed, want) || open != 4 {
			t.Errorf("closed %v with %d left, want %v with 4", closed, open, want)
		}
	})
}

// A stalled message is evicted to make space for newer ones.
func TestBytes(t *testing.T) {
	s := NewBytes(100)
	var evicted []string
	begin := func(name string) *Message { return s.Begin(func() { evicted = append(evicted, name) }) }
	stalled, arriving, last := begin("stalls"), begin("arrives"), begin("last")
	stalled.Add(60)
	arriving.Add(40)
	last.Add(1)
	if want := []string{"stalls"}; !slices.Equal(evicted, want) {
		t.Errorf("evicted %v, want %v", evicted, want)
	}
	stalled.Add(1000) // bytes that arrive after an eviction are not counted
	arriving.Done()
	arriving.Done()
	last.Add(99)
	if len(evicted) != 1 {
		t.Errorf("evicted %v, want no more, because the budget was met", evicted)
	}
	last.Add(1) // exceeds the budget by itself
	if want := []string{"stalls", "last"}; !slices.Equal(evicted, want) || s.used != 0 {
		t.Errorf("evicted %v with %d bytes left, want %v and none", evicted, s.used, want)
	}
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Refusals
		host := func(i, port int) net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, byte(i>>8), byte(i)), Port: port} }
		if !r.ShouldLog(host(1, 1)) || r.ShouldLog(host(1, 2)) || !r.ShouldLog(host(2, 1)) {
			t.Error("want one line for each host")
		}
		time.Sleep(time.Minute)
		if !r.ShouldLog(host(1, 3)) {
			t.Error("want another line after a minute")
		}
		logged := 0
		for i := range 3 * maxHosts {
			if r.ShouldLog(host(i, 1)) {
				logged++
			}
		}
		if logged > maxHosts || len(r.logged) > maxHosts+1 {
			t.Errorf("%d lines for %d hosts, and %d are remembered", logged, 3*maxHosts, len(r.logged))
		}
		time.Sleep(time.Minute)
		if !r.ShouldLog(host(5, 1)) || len(r.logged) != 1 {
			t.Errorf("%s", fmt.Sprint(len(r.logged), " are remembered a minute later, want 1"))
		}
	})
}

// Only some connections of a host get priority, and they take no slot of another host.
func TestConn_TakePrioritySlot(t *testing.T) {
	all := NewConns(1000, nil, nil)
	add := func(from string) *Conn {
		conn, _ := net.Pipe()
		c, _ := all.Add(conn, from)
		return c
	}
	first, closed := add("a"), add("a")
	closed.Close()
	closed.TakePrioritySlot() // as when its last call ends after Close
	first.TakePrioritySlot()
	for i := 1; i < maxPrioritySlots; i++ {
		if !add("a").TakePrioritySlot() || !first.TakePrioritySlot() {
			t.Fatalf("no slot beside %d others", i)
		}
	}
	late := add("a")
	if late.TakePrioritySlot() || !add("b").TakePrioritySlot() {
		t.Error("want no further slot for a, and one for b")
	}
	first.Close()
	first.Close()
	if !late.TakePrioritySlot() || add("a").TakePrioritySlot() {
		t.Error("want one free slot after one has left")
	}
}
