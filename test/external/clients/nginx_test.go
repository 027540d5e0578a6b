package clients

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/relay"
	"github.com/raftlease/raftlease/lease"
)

// proxiedCalls is more than the TypeScript client sends over HTTP/1.1.
const proxiedCalls = 40

// pingLimit is how long the TypeScript client lets a silent HTTP/2 connection live, at most.
const pingLimit = 12 * time.Second

// With TLS 1.2, a new connection needs the most turns of a busy event loop.
const nginxConfig = `daemon off; pid nginx.pid; error_log stderr notice; events {}
http {
	log_format short '$server_protocol $status'; access_log access.log short;
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	server {
		listen %[1]s ssl http2; ssl_protocols TLSv1.2; ssl_certificate %[2]q; ssl_certificate_key %[2]q;
		location / { proxy_pass http://%[3]s; proxy_read_timeout 10m; }
	}
}`

// nginx ends TLS and HTTP/2 in front of a member. Clients reach it through a relay.
type nginx struct {
	*testing.T
	master    *process.Process
	store     *client.Client // bypasses the proxy
	dir       string
	pemFile   string
	address   string
	toClients relay.Direction
}

// checkBehindNginx tests the TypeScript client behind nginx. program is the path of behind-proxy.mjs.
func checkBehindNginx(t *testing.T, c *cluster, program string) {
	runConcurrently(t, map[string]func(t *testing.T){
		"a reload":             func(t *testing.T) { startNginx(t, c).checkReload(program) },
		"death after a reload": func(t *testing.T) { startNginx(t, c).checkDeathAfterReload(program) },
		// nginx keeps a silent connection open, and a client that replaced it would be too slow for the handshake.
		"a blocked event loop": func(t *testing.T) { startNginx(t, c).startClient(program, "block").WantExit(0) },
	})
}

// checkReload checks that waiting calls keep their requests at the old worker, which sends GOAWAY.
func (n *nginx) checkReload(program string) {
	standby, grants := n.startStandby(program)
	n.reload()
	end := time.Now().Add(2 * pingLimit)
	eventually(n, "the client has outlasted its limit for pings", func() bool { return time.Now().After(end) || n.countDropped() > 0 })
	for _, g := range grants {
		if err := n.store.Release(n.Context(), g); err != nil {
			n.Fatal(err)
		}
	}
	standby.WantExit(0)
	if dropped := n.countDropped(); dropped > 0 || standby.Log() != "" {
		n.Errorf("the client has dropped %d requests, and logged %q", dropped, standby.Log())
	}
	if requests := n.accessLog(); !strings.Contains(requests, "HTTP/2.0 200") {
		n.Errorf("no call has succeeded over HTTP/2:\n%s", requests)
	}
}

// checkDeathAfterReload checks that the client still notices a silent connection after a GOAWAY.
func (n *nginx) checkDeathAfterReload(program string) {
	n.startStandby(program)
	n.reload()
	end := time.Now().Add(pingLimit / 2)
	eventually(n, "the client has probed the old worker", func() bool { return time.Now().After(end) })
	n.toClients.Cut(true)
	began := time.Now()
	eventually(n, "the client closes the connection", func() bool { return n.countDropped() > 0 })
	if took := time.Since(began); took < pingLimit*2/3 || took > pingLimit*3/2 {
		n.Errorf("the client gave up after %v of silence, want about 10 s", took)
	}
}

func startNginx(t *testing.T, c *cluster) *nginx {
	n := &nginx{T: t, dir: t.TempDir(), pemFile: writeCertificate(t)}
	program, addr := requireProgram(t, "nginx"), loopback.Addr(t)
	c.writeFile(filepath.Join(n.dir, "config"), fmt.Sprintf(nginxConfig, addr, n.pemFile, c.nodes.AddrList()[0]))
	n.master = process.Start(t, exec.Command(program, "-p", n.dir, "-e", "stderr", "-c", "config"))
	t.Cleanup(func() { // its workers would outlive a kill
		n.master.Signal(syscall.SIGTERM)
		n.master.Wait()
	})
	n.awaitLog(`start worker process \d`)

	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dial := func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", addr) }
	t.Cleanup(relay.Start(ln, dial, new(relay.Direction), &n.toClients).Close)
	n.address = ln.Addr().String()
	n.store, err = client.Dial(c.nodes.AddrList()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.store.Close() })
	return n
}

func (n *nginx) awaitLog(pattern string) {
	n.Helper()
	line := regexp.MustCompile(pattern)
	eventually(n, "nginx logs "+pattern, func() bool { return line.MatchString(n.master.Log()) })
}

func (n *nginx) accessLog() string { return readFile(n, filepath.Join(n.dir, "access.log")) }

// countDropped returns how many requests their client has closed before the response.
func (n *nginx) countDropped() int { return strings.Count(n.accessLog(), " 499\n") }

func (n *nginx) reload() {
	n.master.Signal(syscall.SIGHUP)
	n.awaitLog("gracefully shutting down")
}

func (n *nginx) startClient(program, mode string) *process.Process {
	return process.Start(n, exec.Command("node", program, mode, n.Name(), strconv.Itoa(proxiedCalls), n.address, n.pemFile))
}

// startStandby takes leases, and returns them with a process that is in the queue of each.
func (n *nginx) startStandby(program string) (standby *process.Process, grants []lease.Grant) {
	for i := range proxiedCalls {
		g, err := n.store.Acquire(n.Context(), fmt.Sprint(n.Name(), i), "test", time.Hour)
		if err != nil {
			n.Fatal(err)
		}
		grants = append(grants, g)
	}
	standby = n.startClient(program, "wait")
	for _, g := range grants {
		eventually(n, "a waiter for "+g.Name, func() bool {
			queue, _ := n.store.Waiters(n.Context(), g.Name) // an error leaves it empty
			return len(queue) > 0
		})
	}
	return standby, grants
}
