package fence

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/raftlease/raftlease/lease"
)

// HTTP headers used for fencing.
const (
	HeaderName    = "Raftlease-Name"    // in a request: the percent-encoded lease name
	HeaderToken   = "Raftlease-Token"   // in a request: the fencing token, in decimal
	HeaderHighest = "Raftlease-Highest" // in a 412 response: the highest token seen
)

// SetHeader sets [HeaderName] and [HeaderToken] in h from g, replacing any existing values. It
// percent-encodes the name, so every lease name is a valid header value.
func SetHeader(h http.Header, g lease.Grant) {
	h.Set(HeaderName, url.PathEscape(g.Name))
	h.Set(HeaderToken, strconv.FormatUint(g.Token, 10))
}

// FromHeader returns the lease name and token that [SetHeader] stored in h. The error matches
// [lease.ErrNotFound] if either header is missing, and [lease.ErrInvalid] if one is malformed or
// repeated.
func FromHeader(h http.Header) (name string, token uint64, err error) {
	names, tokens := h.Values(HeaderName), h.Values(HeaderToken)
	if len(names) == 0 || len(tokens) == 0 {
		return "", 0, fmt.Errorf("missing header %s or %s: %w", HeaderName, HeaderToken, lease.ErrNotFound)
	}
	var f lease.Faults
	name, err = url.PathUnescape(names[0])
	if err != nil || len(names) > 1 {
		f.Add(HeaderName, names[0], "one lease name, percent-encoded")
	} else {
		f.Name(name)
	}
	token, parseErr := strconv.ParseUint(tokens[0], 10, 64)
	if parseErr != nil || len(tokens) > 1 {
		f.Add(HeaderToken, tokens[0], "one decimal number")
	} else {
		f.Token(token)
	}
	if err := f.Err(); err != nil {
		return "", 0, fmt.Errorf("parse fencing headers: %w", err)
	}
	return strings.Clone(name), token, nil // a web framework may reuse the memory of h
}
