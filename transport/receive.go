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
	// stallFactor times Timeout is how long a message may take to come, and the other side
	// to read its answer; and how long it may pause within a snapshot. Without a limit raft's
	// main loop would wait in the middle of one for a leader that is cut off.
	stallFactor = 5

	receiveBuffer = 32 << 10
)

// inbound is a raft connection that another member opened. Its messages are read here and
// not by raft, which would take anything.
type inbound struct {
	net.Conn
	from  string // as the handshake has it
	to    *Raft
	idle  time.Duration // longest silence between messages
	stall time.Duration // see stallFactor

	arriving *admission.Message // nil between messages, and in a snapshot
	due      time.Time          // when the message must have arrived; zero between messages, and in a snapshot
}

// Read implements io.Reader.
func (c *inbound) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.arriving != nil {
		c.arriving.Add(n)
	}
	if !c.due.IsZero() && n > 0 {
		c.due = c.due.Add(transferTime(n))
		c.SetReadDeadline(c.due)
	}
	return n, err
}

// serve takes messages until the connection ends. It returns an error when one was refused.
func (c *inbound) serve() error {
	in, out := bufio.NewReaderSize(c, receiveBuffer), bufio.NewWriter(c.Conn)
	messages, answers := newDecoder(in), codec.NewEncoder(out, format)
	for {
		c.SetReadDeadline(time.Now().Add(c.idle))
		kind, err := in.ReadByte()
		if err != nil {
			return nil
		}
		c.due = time.Now().Add(c.stall)
		c.SetReadDeadline(c.due)
		a, err := c.take(messages, kind)
		if errors.Is(err, net.ErrClosed) {
			return nil
		} else if err != nil {
			return err
		}
		text := ""
		if a.Error != nil {
			text = a.Error.Error()
		}
		c.SetWriteDeadline(time.Now().Add(c.stall))
		if errors.Join(answers.Encode(text), answers.Encode(a.Response), out.Flush()) != nil {
			return nil
		}
	}
}

// take reads one message and returns raft's answer to it.
func (c *inbound) take(messages *decoder, kind byte) (raft.RPCResponse, error) {
	c.arriving = c.to.arriving.Begin(func() { c.Conn.Close() })
	defer c.arriving.Done()
	command, err := messages.message(kind)
	c.due = time.Time{}
	if err == nil {
		err = c.validate(command)
	}
	if err != nil {
		return raft.RPCResponse{}, err
	}
	answer := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: command, RespChan: answer}
	if q, ok := command.(*raft.InstallSnapshotRequest); ok {
		c.arriving.Done() // the rest goes to the disk
		body := &snapshotBody{c: c, r: io.LimitReader(messages.from.Reader, q.Size)}
		defer body.over.Store(true)
		rpc.Reader = body
	}
	over := c.to.streams.ctx.Done()
	select {
	case c.to.received <- rpc:
	case <-over:
		return raft.RPCResponse{}, net.ErrClosed
	}
	select {
	case a := <-answer:
		return a, nil
	case <-over:
		return raft.RPCResponse{}, net.ErrClosed
	}
}

// snapshotBody reads a snapshot, which may take any time as long as it makes progress.
type snapshotBody struct {
	c    *inbound
	r    io.Reader
	err  error       // raft reads on after an error, and must not wait a second time
	over atomic.Bool // all of it has arrived, or it is answered
}

// Read implements io.Reader.
func (s *snapshotBody) Read(b []byte) (n int, err error) {
	if s.err == nil {
		s.c.SetReadDeadline(time.Now().Add(s.c.stall))
		n, s.err = s.r.Read(b)
	}
	if s.err != nil {
		s.over.Store(true)
	}
	return n, s.err
}

// Close aborts a transfer that is not over. It may be called during a Read, and does not block.
func (s *snapshotBody) Close() error {
	if !s.over.Load() {
		go s.c.Conn.Close() // TLS writes a last record, which may wait for the silent sender
	}
	return nil
}

// validate returns an error if a message cannot be genuine. Its sender must be the server of the handshake,
// no other server can lead in a term in which this one leads, and the sender must confirm a large jump of
// the term when it is dialed at its known address.
func (c *inbound) validate(command raft.WithRPCHeader) error {
	if id := string(command.GetRPCHeader().ID); id != c.from {
		return fmt.Errorf("message from server %q on a connection from server %q", id, c.from)
	}
	term := termOf(command)
	if _, votes := command.(*raft.RequestVoteRequest); !votes && term > 0 && term == c.to.led.Load() {
		return fmt.Errorf("server %q claims to lead in term %d, in which this server leads", c.from, term)
	}
	if cfg := c.to.streams.cfg; cfg.Promised != nil && term > cfg.Promised()+maxLeap {
		ctx, cancel := context.WithTimeout(c.to.streams.ctx, cfg.Timeout)
		defer cancel()
		if known, err := cfg.Confirm(ctx, c.from); err != nil || known < term {
			return fmt.Errorf("server %q sent term %d, far above the local term %d, and did not confirm it (reported term %d, error %v)", c.from, term, cfg.Promised(), known, err)
		}
	}
	return check(command)
}
