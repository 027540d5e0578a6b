package sqltest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

// scriptedTDS accepts every login of go-mssqldb, and answers every request with one changed row.
type scriptedTDS struct {
	net.Listener
	resets bool         // it closes a connection with a reset, as a proxy does that has forgotten it
	drops  atomic.Int64 // for this many writes, it closes the connection instead of responding
	writes atomic.Int64
}

// startScriptedTDS returns a server, and a store on it.
func startScriptedTDS(t *testing.T, resets bool) (*scriptedTDS, *sqlstore.Store) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	server := &scriptedTDS{Listener: listener, resets: resets}
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go server.serve(c.(*net.TCPConn))
		}
	}()
	dsn := "sqlserver://app:none@" + listener.Addr().String() + "?encrypt=disable"
	return server, open(t, sqlstore.SQLServer, "sqlserver", dsn, sqlstore.DefaultTable).unmigratedStore(t)
}

func (s *scriptedTDS) serve(c *net.TCPConn) {
	defer c.Close()
	if s.resets {
		_ = c.SetLinger(0)
	}
	done := append([]byte{0xfd}, make([]byte, 12)...)
	column := []byte{0x81, 1, 0, 0, 0, 0, 0, 0, 0, 0x7f, 16}
	for _, letter := range []byte("raftlease_result") {
		column = append(column, letter, 0)
	}
	responses := [][]byte{
		{1, 0, 6, 0, 1, 0xff, 2}, // no encryption
		append([]byte{0xad, 10, 0, 1, 0x74, 0, 0, 4, 0, 16, 0, 0, 0}, done...), // the login has succeeded
		slices.Concat(column, []byte{0xd1, 1, 0, 0, 0, 0, 0, 0, 0}, done),
	}
	for i := 0; ; i = min(i+1, len(responses)-1) {
		var request bytes.Buffer
		for header := make([]byte, 8); header[1]&1 == 0; { // until the last packet
			if _, err := io.ReadFull(c, header); err != nil {
				return
			}
			_, _ = io.CopyN(&request, c, int64(binary.BigEndian.Uint16(header[2:]))-8)
		}
		if bytes.Contains(request.Bytes(), []byte("U\x00P\x00D\x00A\x00T\x00E")) {
			s.writes.Add(1)
			if s.drops.Add(-1) >= 0 {
				return
			}
		}
		_, _ = c.Write(append([]byte{4, 1, 0, byte(8 + len(responses[i])), 0, 0, 1, 0}, responses[i]...))
	}
}

// A restart, a failover or a proxy's idle limit closes the idle connections. go-mssqldb notices that only after it has sent a request.
func TestSQLServer_PassesOverClosedConnections(t *testing.T) {
	g := lease.Grant{Name: "job", Owner: "a", Token: 1}
	for _, resets := range []bool{false, true} {
		server, s := startScriptedTDS(t, resets)
		must(t, s.Release(bg, g))
		server.drops.Store(1)
		if err := s.Release(bg, g); err != nil {
			t.Errorf("resets=%t: the server accepts new connections, but the release has failed: %v", resets, err)
		}

		// G6: the request may have been executed before the server went away.
		server.drops.Store(1)
		server.Close()
		if err := s.Release(bg, g); !errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("resets=%t: the server is gone: error %v, want lease.ErrUnknownOutcome", resets, err)
		}
	}
}

// G6: a write whose every response is lost has an unknown outcome, and is repeated only a few times.
func TestSQLServer_LostResponsesStayUnknown(t *testing.T) {
	server, s := startScriptedTDS(t, false)
	server.drops.Store(1000)
	g := lease.Grant{Name: "job", Owner: "a", Token: 1}
	for _, err := range []error{errorOf(s.Renew(bg, g, time.Minute)), s.Release(bg, g), s.Put(bg, g, []byte("x"))} {
		if !errors.Is(err, lease.ErrUnknownOutcome) || errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("error %v, want lease.ErrUnknownOutcome", err)
		}
	}
	if n := server.writes.Load(); n < 3 || n > 30 {
		t.Errorf("%d writes for three calls, want 3 to 30", n)
	}
}
