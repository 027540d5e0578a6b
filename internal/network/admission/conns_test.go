package admission

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// fakeConn is a connection that always has input, and whose Close appends its name to closed.
type fakeConn struct {
	net.Conn
	name   string
	closed *[]string
}

func (c fakeConn) Close() error {
	*c.closed = append(*c.closed, c.name)
	return nil
}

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
