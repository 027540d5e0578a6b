package hostile

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/transport/secure"
)

var onEncryption = []attack{
	{"proofs that are wrong", impostors, 1, 100},
	{"a client that plays a member", upstart, 1, 100},
	{"handshakes that are replayed", replays, 16, 2000},
	{"handshakes that are reflected", reflections, 2, 200},
	{"handshakes that are never finished", handshakes, 50, 5000},
}

// Without the right proof nothing is carried out, and holders do not suffer from the attempts.
func TestAttacks_Secret(t *testing.T) { besiege(t, secrets(t), onEncryption) }

// The same holds with certificates.
func TestAttacks_Certificates(t *testing.T) { besiege(t, certificates(t), onEncryption) }

// connect shakes hands over conn, if p proves anything.
func (p proof) connect(t testing.TB, conn net.Conn) (net.Conn, error) {
	as, err := secure.Choose(false, p.Secret, p.tls(), nil)
	must(t, err)
	if as == nil {
		return conn, nil
	}
	return as.Connect(context.Background(), conn)
}

// ask sends a request over conn, and reports whether the answer begins with yes. It closes conn.
func (p proof) ask(t testing.TB, conn net.Conn, request, yes string) bool {
	defer conn.Close()
	conn, err := p.connect(t, conn)
	if err != nil {
		return false
	}
	_, _ = io.WriteString(conn, request) // it may be cut off
	answer, _ := io.ReadAll(io.LimitReader(conn, int64(len(yes))))
	return string(answer) == yes
}

const done = "HTTP/1.1 200"

func call(procedure, body string) string {
	return fmt.Sprintf("POST /raftlease.v1.%s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", procedure, len(body), body)
}

// doors returns what a member lets the owner of p use.
func (c *cluster) doors(t testing.TB, to *node, p proof) string {
	var open []string
	for _, d := range []struct{ name, request, yes string }{
		{"leases", call("LeaseService/Get", `{"name":"held/0"}`), done},
		{"peers", call("PeerService/Hello", "{}"), done},
		{"raft", string(c.hello(raftStream, "zz", to)), "\x1d\x00"},
		{"link", string(c.hello(memberLink, "zz", to)), "\x1d\x00"},
	} {
		if p.ask(t, dial(t, to), d.request, d.yes) {
			open = append(open, d.name)
		}
	}
	return strings.Join(open, " ")
}

// Every wrong proof is tried at every service.
func impostors(t testing.TB, c *cluster, to *node, size int) {
	if got := c.doors(t, to, c.keys.node); got != "leases peers raft link" {
		t.Fatalf("the right proof opens only %q", got)
	}
	for range size {
		for what, p := range c.keys.wrong {
			if got := c.doors(t, to, p); got != "" {
				t.Fatalf("%s opens %q", what, got)
			}
		}
	}
}

// A client's proof is tried at the services of members.
func upstart(t testing.TB, c *cluster, to *node, size int) {
	for range size {
		if got := c.doors(t, to, c.keys.client); got != "leases" {
			t.Fatalf("a client's proof opens %q", got)
		}
	}
}

// tapped is a connection that an eavesdropper records.
type tapped struct {
	net.Conn
	sent [][]byte // the first is the ClientHello
}

// Write implements net.Conn.
func (c *tapped) Write(b []byte) (int, error) {
	c.sent = append(c.sent, bytes.Clone(b))
	return c.Conn.Write(b)
}

// record returns all that a member has sent to acquire the lease "recorded", which is free again.
func (c *cluster) record(t testing.TB, to *node) [][]byte {
	conn := &tapped{Conn: dial(t, to)}
	if !c.keys.node.ask(t, conn, call("LeaseService/Acquire", `{"name":"recorded","owner":"x","ttl":"600s"}`), done) {
		t.Fatal("the call to be recorded was refused")
	}
	_, err := c.cl.Break(t.Context(), "recorded")
	must(t, err)
	return conn.sent
}

// A whole connection is sent again.
func replays(t testing.TB, c *cluster, to *node, size int) {
	all := bytes.Join(c.record(t, to), nil)
	for range size / 16 {
		var conns [16]net.Conn
		for i := range conns {
			conns[i] = dial(t, to)
			_, _ = conns[i].Write(all)
		}
		for _, conn := range conns {
			hangsUp(t, conn, io.Discard)
		}
	}
	if held, err := c.cl.List(t.Context(), "recorded"); err != nil || len(held) > 0 {
		t.Errorf("after the replay: %v, %v", held, err)
	}
}

// A member is sent its own half of the handshake, with its proof in it.
func reflections(t testing.TB, c *cluster, to *node, size int) {
	hello := c.record(t, to)[0]
	for range size {
		conn := dial(t, to)
		_, _ = conn.Write(hello)
		hangsUp(t, conn, conn)
	}
}

// A recorded hello costs its sender nothing, and the member a key exchange and a signature.
func handshakes(t testing.TB, c *cluster, to *node, size int) {
	hello := c.record(t, to)[0]
	for range size {
		conn := dial(t, to)
		defer conn.Close()
		_, _ = conn.Write(hello)
	}
	if !c.keys.client.ask(t, dial(t, to), call("ClusterService/Status", "{}"), done) {
		t.Error("a client that comes after them is not served")
	}
}

// A change of leader needs new connections, here from the address of a flood of handshakes.
func TestAttacks_HellosWhileTheLeaderDies(t *testing.T) {
	if !*full {
		t.Skip("needs -hostile.full: a small flood delays nobody")
	}
	k := secrets(t)
	c := start(t, k.node)
	c.keys = k
	c.hold(crew{N: 100, TTL: 5 * time.Second, Proof: k.client})
	leader, _, _ := c.roles()
	hello := c.record(t, leader)[0]
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var flood sync.WaitGroup
	for _, n := range c.nodes {
		for i := 0; i < 3000 && n != leader; i++ {
			flood.Go(func() { repeat(ctx, n, hello) })
		}
	}
	<-time.After(3 * time.Second)
	leader.kill()
	flood.Wait()
	if _, _, _, lost := c.holders.look(); len(lost) > 0 {
		t.Errorf("%d holders lost their leases, the first: %v", len(lost), lost[0])
	}
}

// repeat sends hello on a new connection whenever the member has closed the last one.
func repeat(ctx context.Context, to *node, hello []byte) {
	end, _ := ctx.Deadline()
	for ctx.Err() == nil {
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", to.addr); err == nil {
			_ = conn.(*net.TCPConn).SetLinger(0) // else the ports run out
			_ = conn.SetDeadline(end)
			_, _ = conn.Write(hello)
			_, _ = io.Copy(io.Discard, conn)
			conn.Close()
		}
	}
}

// TLS is spoken to a member that does not encrypt.
func hellos(t testing.TB, _ *cluster, to *node, size int) {
	for range size {
		conn := dial(t, to)
		err := tls.Client(conn, &tls.Config{ServerName: service}).Handshake()
		conn.Close()
		if _, plain := errors.AsType[tls.RecordHeaderError](err); !plain {
			t.Fatalf("got %v, want an answer in clear text", err)
		}
	}
}

// hangsUp copies what a member sends until it ends the connection, which it has to.
func hangsUp(t testing.TB, conn net.Conn, to io.Writer) {
	defer conn.Close()
	if _, err := io.Copy(to, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the member keeps the connection")
	}
}

func dial(t testing.TB, to *node) net.Conn {
	conn, err := net.DialTimeout("tcp", to.addr, patience)
	must(t, err)
	_ = conn.SetDeadline(time.Now().Add(patience))
	return conn
}
