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

// continuing is a request whose first read writes "100 Continue" to a caller who does not read.
type continuing struct {
	*httptest.ResponseRecorder
	net.Conn
}

func (c continuing) Write(b []byte) (int, error) { return c.Conn.Write(b) }

func (c continuing) Read(b []byte) (int, error) { return c.Conn.Write(b) }

// Nor does that keep its place for longer than a body may take.
func TestReadBody_ContinueThatIsNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := net.Pipe()
		c := continuing{httptest.NewRecorder(), conn}
		r := httptest.NewRequest(http.MethodPost, raftleasev1connect.LeaseServiceAcquireProcedure, c)
		r.Header.Set("Expect", "100-continue")
		if err := newLimiter(time.Second).ReadBody(c, r); !os.IsTimeout(err) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

// Trailers that were not announced pass the limit of fields, so a call does not keep them.
func TestReadBody_DropsTrailers(t *testing.T) {
	conn, _ := net.Pipe()
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\na: b\r\n\r\n")))
	if err == nil {
		err = newLimiter(limit).ReadBody(continuing{httptest.NewRecorder(), conn}, r)
	}
	if err != nil || r.Trailer != nil {
		t.Errorf("got %v, %v", r, err)
	}
}
