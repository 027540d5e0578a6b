package rpc

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
)

const (
	// rash is how soon after its request a caller has to leave to have wanted no answer.
	rash = 10 * time.Millisecond
	// mostRash is how many more such requests than others may come on a connection. Each costs
	// a handler, and its sender nothing (CVE-2023-44487).
	mostRash = 200
)

// caller is the other side of a connection.
type caller struct {
	conn      net.Conn
	unhandled *unhandled   // around conn; may be nil
	rash      atomic.Int32 // requests that were given up at once, less those that were not
	urgent    atomic.Int32 // calls of that kind that are under way
	preferred atomic.Bool  // it has had the priority of holders
}

// callers returns each connection as an unhandled.
type callers struct {
	net.Listener
	unhandled *admission.Bytes
}

// Accept implements net.Listener.
func (l callers) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &unhandled{Conn: conn, all: l.unhandled}, nil
}

type callerKey struct{}

func withCaller(ctx context.Context, conn net.Conn) context.Context {
	c := &caller{conn: conn}
	if counts, is := conn.(*unhandled); is {
		c.unhandled, c.conn = counts, counts.Conn
	}
	return context.WithValue(ctx, callerKey{}, c)
}

// begun notes that a request begins. Call what it returns when it is over: who gives up one
// request after the other as soon as it is sent loses the connection.
func begun(r *http.Request) (over func()) {
	c, _ := r.Context().Value(callerKey{}).(*caller)
	if c == nil {
		return func() {}
	}
	c.unhandled.handled()
	if p, is := c.conn.(paced); is {
		p.Call(r.ProtoMajor == 1)
	}
	began := time.Now()
	return func() {
		switch {
		case r.Context().Err() == nil:
			if c.rash.Load() > 0 {
				c.rash.Add(-1)
			}
		case time.Since(began) < rash:
			if c.rash.Add(1) == mostRash {
				c.conn.Close()
			}
		}
	}
}
