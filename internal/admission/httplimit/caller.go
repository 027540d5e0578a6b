package rpc

import (
	"context"
	"net"
	"net/http"

	"github.com/raftlease/raftlease/internal/admission"
)

// caller is the other side of a connection.
type caller struct {
	conn      net.Conn
	unhandled *unhandled // around conn; may be nil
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

// begun notes that a request has reached the handler.
func begun(r *http.Request) {
	if c, known := r.Context().Value(callerKey{}).(*caller); known {
		c.unhandled.handled()
		if p, is := c.conn.(paced); is {
			p.Call(r.ProtoMajor == 1)
		}
	}
}
