package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/raftlease/raftlease/transport/secure"
)

// encrypted is a network whose dialled connections have shaken hands by credentials.
// Accepted ones do that one by one, in Mux.
type encrypted struct {
	Network
	as secure.Credentials
}

// Dial implements Network.
func (e encrypted) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := e.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return e.as.Connect(ctx, conn)
}

// tlsMagic is the first byte of a TLS connection.
const tlsMagic = 0x16

// needsTLS is the response to a caller without TLS. HTTP/2 callers get secure.PlainRefusal instead,
// because released clients compare that response byte for byte.
const needsTLS = "This node requires TLS and authentication: configure its secret or a certificate."

// turnAway ends a connection whose handshake has failed. It tells a caller without TLS so, in that
// caller's protocol.
func (m *Mux) turnAway(conn net.Conn, err error) {
	var last []byte
	if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok && plain.Conn != nil {
		switch begin := plain.RecordHeader; {
		case begin[0] == raftMagic, begin[0] == linkMagic:
			last = appendReply(nil, RefusedStranger, needsTLS)
		case string(begin[:3]) == "PRI":
			last = []byte(secure.PlainHTTP2)
		default:
			last = []byte(httpRefusal(needsTLS))
		}
		err = errors.New("the caller does not use TLS")
	}
	// Else it was a look whether the port is open, or this side has closed it.
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) && m.refusals.News(conn.RemoteAddr()) {
		m.cfg.Logger.Warn("rejected connection: TLS handshake failed", "addr", conn.RemoteAddr(), "err", err)
	}
	m.part(conn, last)
}

// part says something last and ends conn. It reads until the other side has hung up, or
// for as long as a newcomer has: what is not read would take the last words with it.
func (m *Mux) part(conn net.Conn, last []byte) {
	if _, err := conn.Write(last); err == nil && len(last) > 0 {
		if half, ok := conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
			_, _ = io.CopyN(io.Discard, conn, 1<<20) // whatever it ends with, it is over
		}
	}
	m.known(conn)
	conn.Close()
}

func httpRefusal(text string) string {
	return fmt.Sprintf("HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s\n",
		len(text)+1, text)
}
