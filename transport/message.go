package transport

import (
	"bufio"
	"errors"
	"fmt"
	"math"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// What raft's messages begin with (raft net_transport.go).
const (
	appendEntries = iota
	requestVote
	installSnapshot
	timeoutNow
	requestPreVote
)

// Bounds of raft's messages. raft has none: it takes what memory there is, and panics on
// a configuration that it cannot read, after it has stored it.
const (
	// maxEntries is above what a leader sends at a time, and maxAppend above what these
	// take: an entry is packed up to 64 KiB, or is one command with its followers.
	maxEntries = 64
	maxAppend  = 4 << 20
	// maxOther is above a configuration of a thousand servers.
	maxOther = 128 << 10
	// maxSnapshot is far above what the quota of a state allows.
	maxSnapshot = 4 << 30
	maxDepth    = 8

	// maxLeap is how far a term may be above what this server has promised, without a
	// question to the one who names it. A cluster that elects once a second takes 12 days
	// for that; who sends 10,000 such terms a second, 50 years to the last one there is.
	maxLeap = 1 << 20
)

// appended is raft.AppendEntriesRequest with room for so many entries and no more. Its field
// Leader says the same as RPCHeader.Addr.
type appended struct {
	raft.RPCHeader
	Term              uint64
	PrevLogEntry      uint64
	PrevLogTerm       uint64
	Entries           [maxEntries]*raft.Log
	LeaderCommitIndex uint64
}

var errTooLong = errors.New("message exceeds the size limit for its type")

// bounded reads one message, which may still have left bytes.
type bounded struct {
	*bufio.Reader
	left int
}

// Read implements io.Reader.
func (b *bounded) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, errTooLong
	}
	n, err := b.Reader.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}

// ReadByte implements io.ByteReader.
func (b *bounded) ReadByte() (byte, error) {
	if b.left <= 0 {
		return 0, errTooLong
	}
	b.left--
	return b.Reader.ReadByte()
}

// UnreadByte implements io.ByteScanner.
func (b *bounded) UnreadByte() error {
	b.left++
	return b.Reader.UnreadByte()
}

// format is that of raft's messages.
var format = func() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{}
	h.MaxDepth, h.ErrorIfNoArrayExpand = maxDepth, true
	return h
}()

// decoder reads messages from a connection.
type decoder struct {
	from     bounded
	appended appended // reused, and empty between messages
	*codec.Decoder
}

func newDecoder(r *bufio.Reader) *decoder {
	d := &decoder{from: bounded{Reader: r}}
	d.Decoder = codec.NewDecoder(&d.from, format)
	return d
}

// message reads the message of this kind that comes next.
func (d *decoder) message(kind byte) (raft.WithRPCHeader, error) {
	d.from.left = maxOther
	var into any
	switch kind {
	case appendEntries:
		d.from.left = maxAppend
		into = &d.appended
		defer func() { d.appended = appended{} }()
	case requestVote:
		into = &raft.RequestVoteRequest{}
	case installSnapshot:
		into = &raft.InstallSnapshotRequest{}
	case timeoutNow:
		into = &raft.TimeoutNowRequest{}
	case requestPreVote:
		into = &raft.RequestPreVoteRequest{}
	default:
		return nil, fmt.Errorf("unknown Raft message type %d", kind)
	}
	if err := d.Decode(into); err != nil {
		return nil, err
	}
	if a, ok := into.(*appended); ok {
		return a.request()
	}
	return into.(raft.WithRPCHeader), nil
}

// request returns a as raft has it.
func (a *appended) request() (*raft.AppendEntriesRequest, error) {
	q := &raft.AppendEntriesRequest{
		RPCHeader: a.RPCHeader, Term: a.Term, PrevLogEntry: a.PrevLogEntry, PrevLogTerm: a.PrevLogTerm,
		LeaderCommitIndex: a.LeaderCommitIndex,
	}
	for i, e := range a.Entries {
		switch {
		case e == nil:
		case i != len(q.Entries):
			return nil, fmt.Errorf("entry %d of the message is missing", len(q.Entries))
		default:
			q.Entries = append(q.Entries, e)
		}
	}
	return q, nil
}

// check returns what raft would stumble over in a message that it trusts.
func check(command raft.WithRPCHeader) error {
	switch q := command.(type) {
	case *raft.AppendEntriesRequest:
		term := q.PrevLogTerm
		for i, e := range q.Entries {
			if e.Index != q.PrevLogEntry+1+uint64(i) || e.Index == math.MaxUint64 || e.Term < term || e.Term > q.Term {
				return fmt.Errorf("entry %d of term %d, in a message of term %d, does not follow entry %d of term %d", e.Index, e.Term, q.Term, q.PrevLogEntry, q.PrevLogTerm)
			}
			term = e.Term
			switch e.Type {
			case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
			case raft.LogConfiguration:
				if err := checkConfiguration(e.Data); err != nil {
					return fmt.Errorf("entry %d: %w", e.Index, err)
				}
			default:
				return fmt.Errorf("entry %d has unsupported type %d", e.Index, e.Type)
			}
		}
	case *raft.InstallSnapshotRequest:
		switch {
		case q.SnapshotVersion != raft.SnapshotVersionMax:
			return fmt.Errorf("snapshot of version %d, want %d", q.SnapshotVersion, raft.SnapshotVersionMax)
		case q.Size < 0 || q.Size > maxSnapshot:
			return fmt.Errorf("snapshot of %d bytes, want at most %d", q.Size, int64(maxSnapshot))
		case q.LastLogTerm > q.Term || q.ConfigurationIndex > q.LastLogIndex || q.LastLogIndex > math.MaxInt64:
			return fmt.Errorf("inconsistent snapshot: last entry %d of term %d, configuration from entry %d, message of term %d",
				q.LastLogIndex, q.LastLogTerm, q.ConfigurationIndex, q.Term)
		}
		return checkConfiguration(q.Configuration)
	}
	return nil
}

// checkConfiguration reports whether raft can read and use b: it panics where it cannot.
func checkConfiguration(b []byte) (err error) {
	defer func() {
		if why := recover(); why != nil {
			err = fmt.Errorf("decode configuration: %v", why)
		}
	}()
	voters := 0
	for _, s := range raft.DecodeConfiguration(b).Servers {
		if s.ID == "" || s.Address == "" {
			return errors.New("configuration has a server without an ID or address")
		}
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	if voters == 0 {
		return errors.New("configuration has no voters")
	}
	return nil
}

// termOf returns the term in which a message was sent, 0 for one that has none.
func termOf(command raft.WithRPCHeader) uint64 {
	switch q := command.(type) {
	case *raft.AppendEntriesRequest:
		return q.Term
	case *raft.RequestVoteRequest:
		return q.Term
	case *raft.InstallSnapshotRequest:
		return q.Term
	}
	return 0 // a pre-vote changes none
}
