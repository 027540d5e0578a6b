package transport

import (
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// Members of other versions send and read these bytes, whichever version of the Raft library this build uses.
func TestMessage_GoldenBytes(t *testing.T) {
	text, err := os.ReadFile("testdata/raft-v1.hex")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Fields(string(text))
	short := someAppend
	short.Entries = []*raft.Log{{Index: 11, Term: 5, Data: []byte("entry")}, someAppend.Entries[1]}
	for kind, want := range []raft.WithRPCHeader{
		appendEntries:   &short,
		requestVote:     &raft.RequestVoteRequest{RPCHeader: headerFromA, Term: 8, LastLogIndex: 12, LastLogTerm: 7, LeadershipTransfer: true},
		installSnapshot: &someSnapshot,
		timeoutNow:      &raft.TimeoutNowRequest{RPCHeader: headerFromA},
		requestPreVote:  &raft.RequestPreVoteRequest{RPCHeader: headerFromA, Term: 8, LastLogIndex: 12, LastLogTerm: 7},
	} {
		if got := fmt.Sprintf("%02x%x", kind, encode(t, want)); got != lines[kind] {
			t.Errorf("%T is sent as %s, want %s", want, got, lines[kind])
		}
		b, _ := hex.DecodeString(lines[kind])
		if got, err := decodeMessage(b); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("read %+v, %v; want %+v", got, err, want)
		}
	}
}
