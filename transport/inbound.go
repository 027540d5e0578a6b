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

	"github.com/raftlease/raftlease/internal/network/admission"
)

const (
	// stallTimeoutFactor multiplies RaftConfig.Timeout to give the stall timeout. The stall timeout limits how long a
	// message may take to arrive, how long the peer may take to read the response, and how long a snapshot may pause.
	// Without it, Raft's main loop would block in the middle of a snapshot from a partitioned leader.
	stallTimeoutFactor = 5

	receiveBufferSize = 32 << 10
)

// inboundConn is a Raft connection that another member opened. This package decodes the incoming messages, because the
// Raft library neither limits nor validates them.
type inboundConn struct {
	net.Conn
	peerID       string // the server ID from the handshake
	transport    *Raft
	idleTimeout  time.Duration // longest silence between messages
	stallTimeout time.Duration // see stallTimeoutFactor

	currentMessage *admission.Message // the current message's share of the memory budget, without a snapshot body
	deadline       time.Time          // for the current message; zero between messages, and during a snapshot
}

// Read implements io.Reader.
func (c *inboundConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.currentMessage != nil {
		c.currentMessage.Add(n)
	}
	if !c.deadline.IsZero() && n > 0 {
		c.deadline = c.deadline.Add(transferTime(n))
		c.SetReadDeadline(c.deadline)
	}
	return n, err
}

// serve handles messages until the connection ends. It returns an error only if it rejects a message.
func (c *inboundConn) serve() error {
	in, out := bufio.NewReaderSize(c, receiveBufferSize), bufio.NewWriter(c.Conn)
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
	c.currentMessage = c.transport.incompleteMessages.Begin(func() { c.Conn.Close() })
	defer c.currentMessage.Done()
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
		c.currentMessage.Done() // the body is streamed to disk
		body := &snapshotBody{c: c, r: io.LimitReader(messages.input.Reader, q.Size)}
		defer body.finished.Store(true)
		rpc.Reader = body
	}
	closed := c.transport.streams.ctx.Done()
	select {
	case c.transport.receivedRPCs <- rpc:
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

// snapshotBody reads the body of a snapshot. The transfer has no time limit as long as data keeps arriving.
type snapshotBody struct {
	c        *inboundConn
	r        io.Reader
	err      error       // the first error; Raft reads again after an error, and must not block again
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

// validate returns an error if a message cannot be genuine. The sender must be the server that was named in the
// handshake. The sender must not claim to lead in a term in which this server leads. If the message's term is far above
// the local term, this server dials the sender at its known address, and the sender must confirm the term.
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
