package hostile

import (
	"bufio"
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

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Links of clients, on each of which size renewals are sent as fast as can be. On every other one the
// answers are read, so that it is not cut off.
func links(t testing.TB, c *cluster, to *node, size int) {
	const requestFrame, renew, shortestAnswer = 1, 2, 14
	request, err := proto.MarshalOptions{}.MarshalAppend([]byte{renew, 0}, &pb.RenewRequest{Name: "held/0", Owner: "zz", Token: 1, Ttl: durationpb.New(time.Minute)})
	if err != nil {
		t.Fatal(err)
	}
	var flood []byte
	for id := range uint64(size) {
		flood = append(binary.BigEndian.AppendUint32(flood, uint32(len(request))), requestFrame)
		flood = append(binary.BigEndian.AppendUint64(flood, id), request...)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range 16 {
		conn, err := net.DialTimeout("tcp", to.addr, patience)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(patience))
		fmt.Fprintf(conn, "GET /raftlease.link HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: raftlease-link/2\r\nRaftlease-Cluster: %s\r\n\r\n", c.id)
		if res, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || res.StatusCode != http.StatusSwitchingProtocols {
			t.Fatalf("no link: %v, %v", res, err)
		}
		wg.Go(func() { _, _ = conn.Write(flood) }) // it may be cut off
		if i%2 == 0 {
			wg.Go(func() { _, _ = io.CopyN(io.Discard, conn, int64(size)*shortestAnswer) })
		}
	}
	wg.Wait()
}
