package httplimit

import (
	"bufio"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// expectContinueRequest is a request whose first read writes "100 Continue" to a caller that does not read.
type expectContinueRequest struct {
	*httptest.ResponseRecorder
	net.Conn
}

func (c expectContinueRequest) Write(b []byte) (int, error) { return c.Conn.Write(b) }

func (c expectContinueRequest) Read(b []byte) (int, error) { return c.Conn.Write(b) }

// A caller that does not read "100 Continue" keeps its slot no longer than the timeout for a body.
func TestReadBody_UnreadContinueTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := net.Pipe()
		c := expectContinueRequest{httptest.NewRecorder(), conn}
		r := httptest.NewRequest(http.MethodPost, raftleasev1connect.LeaseServiceAcquireProcedure, c)
		r.Header.Set("Expect", "100-continue")
		if err := newLimiter(time.Second).ReadBody(c, r); !os.IsTimeout(err) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

// Unannounced trailers evade the limit on header fields, so a call must not keep them.
func TestReadBody_DropsTrailers(t *testing.T) {
	conn, _ := net.Pipe()
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\na: b\r\n\r\n")))
	if err == nil {
		err = newLimiter(testTimeout).ReadBody(expectContinueRequest{httptest.NewRecorder(), conn}, r)
	}
	if err != nil || r.Trailer != nil {
		t.Errorf("got %v, %v", r, err)
	}
}
