package rpc

import (
	"io"
	"net/http"
)

// noRetryAfterCancel keeps net/http from retrying a request whose context has ended. After a GOAWAY, net/http waits for
// the goroutine that sends the body before it retries, but only until the context ends. The retry would then read the
// state of the body while that goroutine still writes it, which is a data race.
type noRetryAfterCancel struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t noRetryAfterCancel) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.Transport.RoundTrip(withGuardedGetBody(r))
}

// withGuardedGetBody returns r with a GetBody that fails once the context has ended. Each retry starts with GetBody.
func withGuardedGetBody(r *http.Request) *http.Request {
	if r.GetBody == nil {
		return r
	}
	guarded := *r // a RoundTripper must not change its argument
	guarded.GetBody = func() (io.ReadCloser, error) {
		if err := r.Context().Err(); err != nil {
			return nil, err
		}
		return r.GetBody()
	}
	return &guarded
}
