package fence

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/raftlease/raftlease/lease"
)

// Transport is an [http.RoundTripper] for the holder of a lease. It checks the grant immediately
// before each request, and adds its name and token as headers for [Handler]. It is safe for
// concurrent use.
type Transport struct {
	// Grant should be the grant that lease.Run passes to the job, which tracks renewals.
	Grant lease.Grant
	// Base sends the requests. Defaults to http.DefaultTransport. Transport adds no time limit and
	// recovers no panic, so send each request with the job's context, which ends with the lease.
	Base http.RoundTripper
}

// RoundTrip implements [http.RoundTripper]. If the grant has ended, it sends nothing and returns
// the error of [lease.Grant.Check]. A rejection by the server is an ordinary response; use
// [Refused] to detect it.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := t.Grant.Check(); err != nil {
		if r.Body != nil {
			r.Body.Close() // required by the RoundTripper contract
		}
		return nil, err
	}
	r = r.Clone(r.Context())
	SetHeader(r.Header, t.Grant)
	base := t.Base
	if base == nil {
		base = http.DefaultTransport
	}
	return base.RoundTrip(r)
}

// Refused returns a [*StaleError] if r is the response of a [Handler] that rejected the request's
// token as stale, and nil for any other response. It does not read or close the body.
func Refused(r *http.Response) error {
	highest, err := strconv.ParseUint(r.Header.Get(HeaderHighest), 10, 64)
	if r.StatusCode != http.StatusPreconditionFailed || err != nil || r.Request == nil {
		return nil
	}
	name, token, err := FromHeader(r.Request.Header)
	if err != nil {
		return fmt.Errorf("%w: the server rejected the request, whose fencing headers are missing or invalid", ErrStale)
	}
	return &StaleError{Name: name, Token: token, Highest: highest}
}
