package overload

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"net"
	"sync"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// The first byte of a connection between members selects its protocol. The first byte of a Raft message is its type.
const (
	raftStreamMarker = 0x1d
	memberLinkMarker = 0x1e

	appendEntries   = 0
	requestVote     = 1
	installSnapshot = 2
)

// dialAsMember opens a connection to a member and claims to be the server with the ID from, which need not exist. The
// handshake needs only IDs that any caller can read with Status.
func (c *cluster) dialAsMember(t testing.TB, first byte, from string, to *node) net.Conn {
	t.Helper()
	conn := dial(t, to)
	t.Cleanup(func() { conn.Close() })
	var reply [3]byte
	if _, err := conn.Write(c.memberHandshake(first, from, to)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(conn, reply[:]); err != nil || reply[1] != 0 {
		t.Fatalf("handshake: %v, %v", reply, err)
	}
	return conn
}

// memberHandshake returns the handshake with which a member's connection begins.
func (c *cluster) memberHandshake(first byte, from string, to *node) []byte {
	hello := []byte{first, 1}
	for _, s := range []string{c.id, from, to.serverID} {
		hello = append(append(hello, byte(len(s))), s...)
	}
	return hello
}

func encodeRaftMessage(t testing.TB, kind byte, message any) []byte {
	t.Helper()
	b := bytes.NewBuffer([]byte{kind})
	if err := codec.NewEncoder(b, &codec.MsgpackHandle{}).Encode(message); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// sendRaft sends the Raft message b to a member, in the name of a server that is not in the cluster. It waits until the
// member responds or closes the connection.
func (c *cluster) sendRaft(t testing.TB, to *node, b []byte) (response []byte) {
	conn := c.dialAsMember(t, raftStreamMarker, "zz", to)
	defer conn.Close()
	_, _ = conn.Write(b) // the node may close the connection
	response = make([]byte, 64)
	n, _ := conn.Read(response)
	return response[:n]
}

// sendHugeTerms sends messages with huge terms. Accepting the highest term would prevent all further elections.
func sendHugeTerms(t testing.TB, c *cluster, to *node, _ int) {
	header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("zz"), Addr: []byte("zz")}
	for _, term := range []uint64{math.MaxUint64, math.MaxUint64 - 1, 1 << 63, 1 << 40} {
		c.sendRaft(t, to, encodeRaftMessage(t, appendEntries, &raft.AppendEntriesRequest{RPCHeader: header, Term: term}))
		c.sendRaft(t, to, encodeRaftMessage(t, requestVote, &raft.RequestVoteRequest{RPCHeader: header, Term: term, LastLogTerm: term, LastLogIndex: 1 << 40, LeadershipTransfer: true}))
		c.sendRaft(t, to, encodeRaftMessage(t, installSnapshot, &raft.InstallSnapshotRequest{SnapshotVersion: 1, RPCHeader: header, Term: term, LastLogIndex: 1 << 40, LastLogTerm: term, Size: 1 << 40}))
	}
}

// sendInvalidEntries sends Raft configurations that cannot be decoded, and entries whose index or term does not fit the
// member's log.
func sendInvalidEntries(t testing.TB, c *cluster, to *node, _ int) {
	term := c.status(to).Term
	header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("zz"), Addr: []byte("zz")}
	for _, e := range []raft.Log{
		{Index: 1 << 40, Term: term, Type: raft.LogConfiguration, Data: []byte("garbage")},
		{Index: math.MaxUint64, Term: term, Type: raft.LogCommand, Data: []byte("garbage")},
		{Index: 1, Term: math.MaxUint64, Type: raft.LogCommand},
	} {
		c.sendRaft(t, to, encodeRaftMessage(t, appendEntries, &raft.AppendEntriesRequest{RPCHeader: header, Term: term, Entries: []*raft.Log{&e}}))
	}
	c.sendRaft(t, to, encodeRaftMessage(t, installSnapshot, &raft.InstallSnapshotRequest{
		SnapshotVersion: 1, RPCHeader: header, Term: term, LastLogIndex: math.MaxUint64, LastLogTerm: term, Configuration: []byte("garbage"), Size: 10,
	}))
}

// sendHugeLengths sends byte strings of 256 MiB, and frames and arrays that declare the maximum length.
func sendHugeLengths(t testing.TB, c *cluster, to *node, size int) {
	var wg sync.WaitGroup
	send := func(first byte, head []byte, n int) {
		conn := c.dialAsMember(t, first, "zz", to)
		wg.Go(func() {
			defer conn.Close()
			_, err := conn.Write(head)
			for b := make([]byte, 1<<20); err == nil && n > 0; n -= len(b) {
				_, err = conn.Write(b)
			}
		})
	}
	long := binary.BigEndian.AppendUint32([]byte{appendEntries, 0x81, 0xa4, 'T', 'e', 'r', 'm', 0xc6}, 256<<20)
	array := []byte{appendEntries, 0x81, 0xa7, 'E', 'n', 't', 'r', 'i', 'e', 's', 0xdd, 0xff, 0xff, 0xff, 0xff}
	deep := append([]byte{appendEntries}, bytes.Repeat([]byte{0x91}, 1<<20)...)
	frame := binary.BigEndian.AppendUint32(nil, 1<<30)
	for range 8 {
		send(raftStreamMarker, long, size<<20)
		send(raftStreamMarker, array, size<<20)
		send(raftStreamMarker, deep, size<<20)
		send(memberLinkMarker, append(frame, 1, 0, 0, 0, 0, 0, 0, 0, 0), size<<20)
	}
	wg.Wait()
}
