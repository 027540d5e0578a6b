package rpc

import (
	"context"
	"net/http/httptrace"
	"sync/atomic"

	"connectrpc.com/connect"

	"github.com/raftlease/raftlease/transport/secure"
)

// attempt is a call on its way to a connection.
type attempt struct {
	on    atomic.Pointer[conn]
	end   context.CancelFunc
	dials atomic.Int32
}

// ofAttempt is the key of the attempt in its context.
type ofAttempt struct{}

// maxDials is how many connections are opened for one attempt. When a connection is sent away before
// the request was looked at, net/http opens another one, without a pause and without an end.
const maxDials = 8

// mayDial counts a connection for the attempt of ctx, and reports whether it may be opened.
func mayDial(ctx context.Context) bool {
	a, ok := ctx.Value(ofAttempt{}).(*attempt)
	return !ok || a.dials.Add(1) <= maxDials
}

func begin(ctx context.Context) (context.Context, *attempt) {
	ctx, cancel := context.WithCancel(ctx)
	a := &attempt{end: cancel}
	ctx = context.WithValue(ctx, ofAttempt{}, a)
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) {
		if a.turnedAway() { // net/http would try again for half a minute
			cancel()
			return
		}
		a.on.Store(i.Conn.(*conn))
	}}), a
}

func (a *attempt) turnedAway() bool { c := a.on.Load(); return c != nil && c.turnedAway.Load() }

// mark marks the error of a call that ended before it had a connection, which is more
// than those that could not connect: a context may have ended meanwhile. A
// connection that comes later is not used, since HTTP/2 looks at the context
// before it writes a request.
func (a *attempt) mark(err error) error {
	switch {
	case err == nil:
		return nil
	case a.turnedAway():
		return notSentError{&secure.DeniedError{Reason: "it requires a secret or a certificate, and this client has neither"}}
	case a.on.Load() == nil:
		return notSentError{err}
	}
	return err
}

// marking marks the errors of all calls.
type marking struct{}

// WrapUnary implements connect.Interceptor.
func (marking) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		ctx, a := begin(ctx)
		defer a.end()
		res, err := next(ctx, r)
		return res, a.mark(err)
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (marking) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		ctx, a := begin(ctx)
		return stream{next(ctx, spec), a}
	}
}

// WrapStreamingHandler implements connect.Interceptor.
func (marking) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

// stream is a call whose answer comes in parts.
type stream struct {
	connect.StreamingClientConn
	attempt *attempt
}

// Receive implements connect.StreamingClientConn.
func (s stream) Receive(message any) error {
	return s.attempt.mark(s.StreamingClientConn.Receive(message))
}

// CloseResponse implements connect.StreamingClientConn.
func (s stream) CloseResponse() error {
	defer s.attempt.end()
	return s.StreamingClientConn.CloseResponse()
}
