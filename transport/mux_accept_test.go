package transport

import (
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/internal/network/admission"
)

// scriptedConn is a connection from an address, with fixed input.
type scriptedConn struct {
	net.Conn
	addr  net.TCPAddr
	input *strings.Reader
}

func (c *scriptedConn) RemoteAddr() net.Addr        { return &c.addr }
func (c *scriptedConn) Read(b []byte) (int, error)  { return c.input.Read(b) }
func (c *scriptedConn) Write(b []byte) (int, error) { return len(b), nil }
func (c *scriptedConn) SetDeadline(time.Time) error { return nil }
func (c *scriptedConn) Close() error                { return nil }

// The log names an evicted connection and the limit, once for each host.
func TestMux_LogsEvictions(t *testing.T) {
	for name, input := range map[string]string{
		"client connections":     "GET",
		"member connections":     string(appendHello([]byte{raftMagic}, hello{"c1", "a", "b"})),
		"handshakes in progress": "",
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			m := &Mux{
				cfg:  Config{MaxUnknown: 2, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})},
				http: newChanListener(nil), clientConns: admission.NewConns(2, nil, nil), memberConns: admission.NewConns(2, nil, nil),
				services: map[byte]*memberService{raftMagic: {cluster: "c1", id: "b", accept: func(net.Conn, string) {}}},
			}
			defer m.http.Close()
			for port, host := range []byte{1, 1, 2, 3} {
				c := &scriptedConn{addr: net.TCPAddr{IP: net.IPv4(192, 0, 2, host), Port: port}, input: strings.NewReader(input)}
				m.trackHandshake(c)
				if input != "" {
					go m.route(c)
				}
				synctest.Wait()
				time.Sleep(time.Millisecond)
			}
			want := `addr=192.0.2.1:0 limit="` + name + `" most=2`
			if got := log.String(); !strings.Contains(got, want) || strings.Count(got, "too many connections") != 1 {
				t.Errorf("got %q, want one line with %s", got, want)
			}
		})
	}
}

// A temporary Accept error, such as a lack of file descriptors, does not close the node's port.
func TestMux_SurvivesAcceptError(t *testing.T) {
	checkNoLeaks(t)
	m := listen(t, Config{Addr: "127.0.0.1:0", Network: &flakyNetwork{}})
	joinCluster(t, m, "b", nil)
	c := connect(t, m)
	mustWrite(t, c, appendHello([]byte{raftMagic}, hello{"c1", "a", "b"}))
	if refusal, _ := mustReadReply(t, c); refusal != accepted {
		t.Errorf("got refusal %d, want none", refusal)
	}
}

// flakyNetwork is a network whose first Accept fails.
type flakyNetwork struct{ tcp }

func (flakyNetwork) Listen(addr string) (net.Listener, error) {
	ln, err := TCP().Listen(addr)
	return &flakyListener{Listener: ln}, err
}

type flakyListener struct {
	net.Listener
	failed bool
}

func (l *flakyListener) Accept() (net.Conn, error) {
	if !l.failed {
		l.failed = true
		return nil, syscall.EMFILE
	}
	return l.Listener.Accept()
}
