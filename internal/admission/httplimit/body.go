package rpc

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
)

var errTooLarge = errors.New("request is too large")

// readBody reads the whole body of r before the call begins, within a time: a
// caller that stalls would keep a connection, a handler and what it has sent for
// ever. The call itself may take as long as it likes.
func readBody(w http.ResponseWriter, r *http.Request, within time.Duration, arriving *admission.Bytes) error {
	if r.Body == nil || r.Body == http.NoBody {
		return nil
	}
	conn := http.NewResponseController(w)
	if err := conn.SetReadDeadline(time.Now().Add(within)); err != nil {
		return nil // there is nothing to be timed
	}
	most := largest(r.URL.Path)
	if r.ContentLength > int64(most) {
		return errTooLarge
	}
	expects := r.Header.Get("Expect") != "" // the first read writes "100 Continue", which the caller may not read
	if expects {
		_ = conn.SetWriteDeadline(time.Now().Add(within)) // deadlines fail only when the connection is over
		defer func() { _ = conn.SetWriteDeadline(time.Now().Add(never)) }()
	}
	message := arriving.Begin(func() {
		if _ = conn.SetReadDeadline(time.Unix(1, 0)); expects {
			_ = conn.SetWriteDeadline(time.Unix(1, 0))
		}
	})
	defer message.Done()
	if kindOf(r.URL.Path) == urgent {
		message.Add(maxArriving / mostStalled)
	}
	body, err := io.ReadAll(io.LimitReader(counted{r.Body, message}, int64(most)+1))
	switch {
	case err != nil:
		return err // the deadline stays: net/http reads on before it answers
	case len(body) > most:
		return errTooLarge
	}
	// net/http goes on reading, and would take the deadline for the end of the caller.
	_ = conn.SetReadDeadline(time.Now().Add(never))
	r.Trailer = nil // nobody reads them, and they may be many
	r.Body = struct {
		io.Reader
		io.Closer
	}{bytes.NewReader(body), r.Body}
	return nil
}

// counted tells how much of a message has come.
type counted struct {
	r io.Reader
	m *admission.Message
}

// Read implements io.Reader.
func (c counted) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.m.Add(n)
	return n, err
}
