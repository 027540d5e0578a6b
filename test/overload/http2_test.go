package overload

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Kinds and flags of HTTP/2 frames.
const (
	h2Data         = 0
	h2Headers      = 1
	h2Reset        = 3
	h2Settings     = 4
	h2WindowUpdate = 8
	h2Continuation = 9

	h2EndStream  = 1
	h2EndHeaders = 4
)

func h2Frame(kind, flags byte, stream uint32, payload []byte) []byte {
	n := len(payload)
	b := []byte{byte(n >> 16), byte(n >> 8), byte(n), kind, flags}
	return append(binary.BigEndian.AppendUint32(b, stream), payload...)
}

// requestHeaders returns the HPACK-encoded headers of a call.
func requestHeaders(procedure string) []byte {
	path := "/raftlease.v1." + procedure
	b := append([]byte{0x83, 0x86, 0x04, byte(len(path))}, path...) // POST, http, :path
	return append(b, 0x01, 1, 'x')                                  // :authority
}

// floodWithResetsAndContinuations sends size requests that are reset immediately (CVE-2023-44487), and headers with
// size CONTINUATION frames (CVE-2023-45288).
func floodWithResetsAndContinuations(t testing.TB, _ *cluster, to *node, size int) {
	var wg sync.WaitGroup
	send := func(next func(i int) []byte) {
		conn, err := net.DialTimeout("tcp", to.addr, waitTimeout)
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.SetDeadline(time.Now().Add(waitTimeout))
		wg.Go(func() { _, _ = io.Copy(io.Discard, conn) })
		wg.Go(func() {
			defer conn.Close()
			_, err := conn.Write(append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), h2Frame(h2Settings, 0, 0, nil)...))
			for i := 0; err == nil && i < size; i++ {
				_, err = conn.Write(next(i))
			}
		})
	}
	for range 4 {
		send(func(i int) []byte {
			stream := uint32(2*i + 1)
			return append(h2Frame(h2Headers, h2EndHeaders|h2EndStream, stream, requestHeaders("ClusterService/Status")), h2Frame(h2Reset, 0, stream, []byte{0, 0, 0, 8})...)
		})
		send(func(i int) []byte {
			if i == 0 {
				return h2Frame(h2Headers, h2EndStream, 1, requestHeaders("ClusterService/Status"))
			}
			return h2Frame(h2Continuation, 0, 1, append([]byte{0x00, 1, 'a', 100}, make([]byte, 100)...))
		})
	}
	wg.Wait()
}

// floodWithValidRenewals renews a held lease on size connections, without waiting for responses.
func floodWithValidRenewals(t testing.TB, c *cluster, to *node, size int) {
	g := c.acquireAttackerLease(t)
	floodHTTP(t, c, to, size, "LeaseService/Renew", &pb.RenewRequest{Name: g.Name, Owner: g.Owner, Token: g.Token, Ttl: durationpb.New(time.Minute)})
}

// floodWithRepeatedAcquires is like floodWithValidRenewals, but the holder acquires its own lease again, which also
// succeeds.
func floodWithRepeatedAcquires(t testing.TB, c *cluster, to *node, size int) {
	g := c.acquireAttackerLease(t)
	floodHTTP(t, c, to, size, "LeaseService/Acquire", &pb.AcquireRequest{Name: g.Name, Owner: g.Owner, Ttl: durationpb.New(time.Minute)})
}

// floodHTTP sends the same request many times on each of n HTTP/2 connections. With -overload.full, it sends more
// requests than the node can read before the connections are closed.
func floodHTTP(t testing.TB, c *cluster, to *node, n int, procedure string, m proto.Message) {
	body, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	headers := append(requestHeaders(procedure), "\x0f\x10\x11application/proto"...) // content-type
	flood := append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), h2Frame(h2Settings, 0, 0, nil)...)
	flood = append(flood, h2Frame(h2WindowUpdate, 0, 0, []byte{0x70, 0, 0, 0})...)
	for i := range uint32(100 + 10*n) {
		flood = append(flood, h2Frame(h2Headers, h2EndHeaders, 2*i+1, headers)...)
		flood = append(flood, h2Frame(h2Data, h2EndStream, 2*i+1, body)...)
	}
	defer startFlood(t, to, n, flood)()
	c.sustainLoad(t)
}

// startFlood sends flood on each of n connections and discards the responses, until stop is called.
func startFlood(t testing.TB, to *node, n int, flood []byte) (stop func()) {
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	for range n {
		conn := dial(t, to)
		context.AfterFunc(ctx, func() { conn.Close() })
		wg.Go(func() { _, _ = conn.Write(flood) }) // the node may close the connection
		wg.Go(func() { _, _ = io.Copy(io.Discard, conn) })
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// floodWithTimedOutRenewals opens size connections, waits until the node has admitted all, and then sends a thousand
// renewals with a timeout of 0 on each. These requests need no lease, and take only 15 bytes each.
func floodWithTimedOutRenewals(t testing.TB, c *cluster, to *node, size int) {
	const path = "/raftlease.v1.LeaseService/Renew"
	first := append([]byte{0x83, 0x86, 0x44, byte(len(path))}, path+"\x41\x01x\x5f\x11application/proto\x40\x12connect-timeout-ms\x010"...)
	again := []byte{0x83, 0x86, 0xc1, 0xc0, 0xbf, 0xbe} // the same headers, from the HPACK table
	flood := append(h2Frame(h2Settings, 1, 0, nil), h2Frame(h2WindowUpdate, 0, 0, []byte{0x70, 0, 0, 0})...)
	flood = append(flood, h2Frame(h2Headers, h2EndHeaders|h2EndStream, 1, first)...)
	for i := range uint32(1000) {
		flood = append(flood, h2Frame(h2Headers, h2EndHeaders|h2EndStream, 2*i+3, again)...)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	conns := make([]net.Conn, size)
	for i := range conns {
		conns[i] = dial(t, to)
		defer conns[i].Close()
		_ = conns[i].(*net.TCPConn).SetLinger(0) // otherwise the node keeps reading after the close
		_, _ = conns[i].Write(append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), h2Frame(h2Settings, 0, 0, nil)...))
		_, _ = conns[i].Read(make([]byte, 1))
	}
	for _, conn := range conns {
		wg.Go(func() { _, _ = conn.Write(flood) }) // the node may close the connection
		wg.Go(func() { _, _ = io.Copy(io.Discard, conn) })
	}
	if *fullSize {
		<-time.After(6 * time.Second) // longer than the holders' TTL
	}
	c.awaitRenewals(t)
}

// sendForbiddenHeaders sends twenty requests with a header that HTTP/2 forbids on each of size connections. net/http
// rejects them without calling a handler, but cannot send the rejections, because the flow-control window is 0.
func sendForbiddenHeaders(t testing.TB, c *cluster, to *node, size int) {
	flood := append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), h2Frame(h2Settings, 0, 0, []byte{0, 4, 0, 0, 0, 0})...)
	for i := range uint32(20) {
		flood = append(flood, h2Frame(h2Headers, h2EndHeaders|h2EndStream, 2*i+1, append(requestHeaders("x"), "\x00\x02te\x01x"...))...)
	}
	defer startFlood(t, to, size, flood)()
	if *fullSize {
		<-time.After(6 * time.Second)
	}
	c.awaitRenewals(t)
}

// leaveResponsesUnread sends valid calls on size connections whose flow-control window is 0. net/http cannot send the
// responses, so it keeps each one in memory after the call has ended.
func leaveResponsesUnread(t testing.TB, c *cluster, to *node, size int) {
	headers := append(requestHeaders("ClusterService/Status"), "\x0f\x10\x11application/proto"...) // content-type
	flood := append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), h2Frame(h2Settings, 0, 0, []byte{0, 4, 0, 0, 0, 0})...)
	for i := range uint32(1000 * size) {
		flood = append(flood, h2Frame(h2Headers, h2EndHeaders|h2EndStream, 2*i+1, headers)...)
	}
	defer startFlood(t, to, size, flood)()
	if *fullSize {
		<-time.After(11 * time.Second) // longer than the node keeps an unread response
	}
	c.awaitRenewals(t)
}

// openStalledWatches opens size watches of all leases, and never reads them.
func openStalledWatches(t testing.TB, c *cluster, to *node, size int) {
	for range size {
		conn, err := net.DialTimeout("tcp", to.addr, waitTimeout)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "POST /raftlease.v1.LeaseService/Watch HTTP/1.1\r\nHost: x\r\n"+
			"Content-Type: application/connect+json\r\nContent-Length: 7\r\n\r\n\x00\x00\x00\x00\x02{}")
	}
	storeData(t, c, to, 20) // produces events for the watchers
}
