package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/admission"
)

const (
	// stallFactor times Timeout limits how long a message may take to arrive, how long the peer may take to read
	// the response, and how long a snapshot may pause. Without a limit, Raft's main loop would block in the middle
	// of a snapshot from a partitioned leader.
	stallFactor = 5

	receiveBuffer = 32 << 10
)

// inboundConn is a Raft connection that another member opened. This package decodes its messages, because the Raft
// library neither limits nor validates them.
type inboundConn struct {
	net.Conn
	peerID       string // the server ID from the handshake
	transport    *Raft
	idleTimeout  time.Duration // longest silence between messages
	stallTimeout time.Duration // see stallFactor

	incomplete *admission.Message // the current message's share of the budget; excludes a snapshot's body
	deadline   time.Time          // for the current message; zero between messages, and during a snapshot
}

// Read implements io.Reader.
func (c *inboundConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.incomplete != nil {
		c.incomplete.Add(n)
	}
	if !c.deadline.IsZero() && n > 0 {
		c.deadline = c.deadline.Add(transferTime(n))
		c.SetReadDeadline(c.deadline)
	}
	return n, err
}

// serve handles messages until the connection ends. It returns an error only if it rejects a message.
func (c *inboundConn) serve() error {
	in, out := bufio.NewReaderSize(c, receiveBuffer), bufio.NewWriter(c.Conn)
	messages, responses := newDecoder(in), codec.NewEncoder(out, msgpackHandle)
	for {
		c.SetReadDeadline(time.Now().Add(c.idleTimeout))
		kind, err := in.ReadByte()
		if err != nil {
			return nil
		}
		c.deadline = time.Now().Add(c.stallTimeout)
		c.SetReadDeadline(c.deadline)
		response, err := c.handleMessage(messages, kind)
		if errors.Is(err, net.ErrClosed) {
			return nil
		} else if err != nil {
			return err
		}
		text := ""
		if response.Error != nil {
			text = response.Error.Error()
		}
		c.SetWriteDeadline(time.Now().Add(c.stallTimeout))
		if errors.Join(responses.Encode(text), responses.Encode(response.Response), out.Flush()) != nil {
			return nil
		}
	}
}

// handleMessage reads one message, passes it to Raft and returns Raft's response.
func (c *inboundConn) handleMessage(messages *decoder, kind byte) (raft.RPCResponse, error) {
	c.incomplete = c.transport.incomplete.Begin(func() { c.Conn.Close() })
	defer c.incomplete.Done()
	command, err := messages.readMessage(kind)
	c.deadline = time.Time{}
	if err == nil {
		err = c.validate(command)
	}
	if err != nil {
		return raft.RPCResponse{}, err
	}
	respChan := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: command, RespChan: respChan}
	if q, ok := command.(*raft.InstallSnapshotRequest); ok {
		c.incomplete.Done() // the body is streamed to disk
		body := &snapshotBody{c: c, r: io.LimitReader(messages.input.Reader, q.Size)}
		defer body.finished.Store(true)
		rpc.Reader = body
	}
	closed := c.transport.streams.ctx.Done()
	select {
	case c.transport.received <- rpc:
	case <-closed:
		return raft.RPCResponse{}, net.ErrClosed
	}
	select {
	case response := <-respChan:
		return response, nil
	case <-closed:
		return raft.RPCResponse{}, net.ErrClosed
	}
}

// snapshotBody reads a snapshot, which may take any time as long as it makes progress.
type snapshotBody struct {
	c        *inboundConn
	r        io.Reader
	err      error       // sticky: Raft reads again after an error, and must not wait a second time
	finished atomic.Bool // the body has ended, or Raft has responded
}

// Read implements io.Reader.
func (s *snapshotBody) Read(b []byte) (n int, err error) {
	if s.err == nil {
		s.c.SetReadDeadline(time.Now().Add(s.c.stallTimeout))
		n, s.err = s.r.Read(b)
	}
	if s.err != nil {
		s.finished.Store(true)
	}
	return n, s.err
}

// Close aborts an unfinished transfer. It may be called during a Read, and does not block.
func (s *snapshotBody) Close() error {
	if !s.finished.Load() {
		go s.c.Conn.Close() // TLS writes a final record, which may block on the silent sender
	}
	return nil
}

// validate returns an error if a message cannot be genuine. Its sender must be the server of the handshake,
// no other server can lead in a term in which this one leads, and the sender must confirm a large jump of
// the term when it is dialed at its known address.
func (c *inboundConn) validate(command raft.WithRPCHeader) error {
	if id := string(command.GetRPCHeader().ID); id != c.peerID {
		return fmt.Errorf("message from server %q on a connection from server %q", id, c.peerID)
	}
	term := termOf(command)
	if _, isVoteRequest := command.(*raft.RequestVoteRequest); !isVoteRequest && term > 0 && term == c.transport.lastLeaderTerm.Load() {
		return fmt.Errorf("server %q claims to lead in term %d, in which this server leads", c.peerID, term)
	}
	if cfg := c.transport.streams.cfg; cfg.Promised != nil && term > cfg.Promised()+maxTermJump {
		ctx, cancel := context.WithTimeout(c.transport.streams.ctx, cfg.Timeout)
		defer cancel()
		if reported, err := cfg.Confirm(ctx, c.peerID); err != nil || reported < term {
			return fmt.Errorf("server %q sent term %d, far above the local term %d, and did not confirm it (reported term %d, error %v)", c.peerID, term, cfg.Promised(), reported, err)
		}
	}
	return validateMessage(command)
}
