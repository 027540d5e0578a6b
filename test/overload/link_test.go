package overload

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

const requestFrame, pingFrame = 1, 5

// floodLinksWithRefusedRenewals opens 16 multiplexed client connections (links). On each, it sends size renewals of a
// lease that another owner holds.
func floodLinksWithRefusedRenewals(t testing.TB, c *cluster, to *node, size int) {
	request := encodeLinkRenewal(t, lease.Grant{Name: "held/0", Owner: "zz", Token: 1})
	var flood []byte
	for id := range size {
		flood = appendLinkFrame(flood, requestFrame, id, request)
	}
	floodLinks(t, c, to, 16, flood)
}

// floodPriorityLinksWithPings floods size multiplexed connections (links) with pings. It mixes in valid renewals, so
// that the node gives these connections the priority of a holder.
func floodPriorityLinksWithPings(t testing.TB, c *cluster, to *node, size int) {
	g := c.acquireAttackerLease(t)
	var flood []byte
	for id := range 20 {
		flood = appendLinkFrame(flood, requestFrame, id, encodeLinkRenewal(t, g))
		flood = append(flood, bytes.Repeat(appendLinkFrame(nil, pingFrame, 0, nil), 2500)...)
	}
	floodLinks(t, c, to, size, flood)
}

func (c *cluster) acquireAttackerLease(t testing.TB) lease.Grant {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	g, err := c.client.Acquire(ctx, "of the attacker", "zz", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func encodeLinkRenewal(t testing.TB, g lease.Grant) []byte {
	const renew = 2
	request, err := proto.MarshalOptions{}.MarshalAppend([]byte{renew, 0}, &pb.RenewRequest{Name: g.Name, Owner: g.Owner, Token: g.Token, Ttl: durationpb.New(time.Minute)})
	if err != nil {
		t.Fatal(err)
	}
	return request
}

func appendLinkFrame(b []byte, kind byte, id int, payload []byte) []byte {
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(payload))), kind)
	return append(binary.BigEndian.AppendUint64(b, uint64(id)), payload...)
}

// floodLinks opens n multiplexed client connections (links), and writes the bytes of flood to all of them concurrently.
// On every second connection, it also reads responses until the node closes the connection.
func floodLinks(t testing.TB, c *cluster, to *node, n int, flood []byte) {
	conns := make([]net.Conn, n)
	for i := range conns {
		conn, err := net.DialTimeout("tcp", to.addr, waitTimeout)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(waitTimeout))
		fmt.Fprintf(conn, "GET /raftlease.link HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: raftlease-link/2\r\nRaftlease-Cluster: %s\r\n\r\n", c.id)
		if res, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || res.StatusCode != http.StatusSwitchingProtocols {
			t.Fatalf("no link: %v, %v", res, err)
		}
		conns[i] = conn
	}
	var wg sync.WaitGroup
	for i, conn := range conns {
		wg.Go(func() { // the node may close the connection
			_, _ = conn.Write(flood)
			_ = conn.(*net.TCPConn).CloseWrite()
		})
		if i%2 == 0 {
			wg.Go(func() { _, _ = io.Copy(io.Discard, conn) })
		}
	}
	wg.Wait()
}
