package rpc

import (
	"context"
	"io"
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlease/raftlease/internal/intake"
	"github.com/raftlease/raftlease/transport/link"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// procedure is one that a link carries.
type procedure struct {
	path string
	call func(raftleasev1connect.LeaseServiceHandler, context.Context, []byte) (proto.Message, error)
}

var procedures = map[byte]procedure{
	linkAcquire:   carried(raftleasev1connect.LeaseServiceAcquireProcedure, raftleasev1connect.LeaseServiceHandler.Acquire),
	linkRenew:     carried(raftleasev1connect.LeaseServiceRenewProcedure, raftleasev1connect.LeaseServiceHandler.Renew),
	linkRenewMany: carried(raftleasev1connect.LeaseServiceRenewManyProcedure, raftleasev1connect.LeaseServiceHandler.RenewMany),
	linkRelease:   carried(raftleasev1connect.LeaseServiceReleaseProcedure, raftleasev1connect.LeaseServiceHandler.Release),
}

// message is a pointer to the generated type T.
type message[T any] interface {
	*T
	proto.Message
}

func carried[T any, Request message[T], Response proto.Message](
	path string, method func(raftleasev1connect.LeaseServiceHandler, context.Context, Request) (Response, error),
) procedure {
	return procedure{path, func(h raftleasev1connect.LeaseServiceHandler, ctx context.Context, b []byte) (proto.Message, error) {
		r := Request(new(T))
		if proto.Unmarshal(b, r) != nil {
			return nil, errDeclined // over HTTP the caller is told what is wrong
		}
		return method(h, ctx, r)
	}}
}

// serveLink turns the connection of r into a link, and serves that until it ends.
func (s *Server) serveLink(w http.ResponseWriter, r *http.Request, unread *intake.Bytes) {
	if r.ProtoMajor != 1 || r.Header.Get("Upgrade") != linkProtocol {
		http.Error(w, "want an upgrade of HTTP/1.1 to "+linkProtocol, http.StatusBadRequest)
		return
	}
	conn, early, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(s.late, func() { conn.Close() })()
	conn.SetDeadline(time.Now().Add(s.cfg.RequestTimeout))
	_, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+linkProtocol+"\r\n\r\n")
	if err != nil || early.Reader.Buffered() > 0 {
		return
	}
	conn.SetDeadline(time.Time{})
	cluster := r.Header.Get(clusterHeader)
	c := link.Serving(r.Context(), conn, link.Config{MaxCalls: maxLinkCalls, MaxRequest: maxSmall, Unread: unread, Idle: idleTimeout},
		func(ctx context.Context, request []byte, answer func([]byte)) {
			number, timeout, message := decodeRequest(request)
			p, known := procedures[number]
			if !known || cluster != s.cfg.ClusterID() || !s.beginOnLink(kindOf(p.path)) {
				answer(encodeAnswer(nil, errDeclined))
				return
			}
			go func() { answer(encodeAnswer(s.carryOut(ctx, p, timeout, message))) }() // Run waits for the answer
		})
	defer context.AfterFunc(r.Context(), c.Close)()
	s.cfg.Logger.Debug("link of a client ended", "addr", conn.RemoteAddr(), "err", c.Run(func() {}))
}

// carryOut runs the handler of a call that has begun.
func (s *Server) carryOut(ctx context.Context, p procedure, timeout time.Duration, message []byte) (_ proto.Message, err error) {
	defer s.end(kindOf(p.path))
	defer func() {
		if v := recover(); v != nil {
			err = s.cfg.panicked(p.path, v)
		}
	}()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return p.call(s.cfg.Lease, ctx, message)
}

// beginOnLink is begin for a call on a link. These cost their sender next to nothing, so they get
// only a part of the places: after a flood of them there is still room over HTTP.
func (s *Server) beginOnLink(k kind) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.take(k, s.most[k]/8)
}
