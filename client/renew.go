package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// maxRenewMessages is how many messages with renewals are under way to one
// member. What comes meanwhile gathers for the next.
const maxRenewMessages = 4

// renewals are those on their way to one member. One that comes alone goes alone
// and at once.
type renewals struct {
	client *Client
	to     *member

	mu     sync.Mutex
	queue  []*renewal
	flying int // messages under way
}

// renewal is one attempt to renew. What comes of it is set before the answer.
type renewal struct {
	ctx    context.Context // of the caller
	req    *pb.RenewRequest
	answer chan error // capacity 1

	anchor lease.Anchor // from before the message was sent (G4)
	wanted string
}

// send sends r and waits for the answer, or for its context.
func (s *renewals) send(r *renewal) error {
	if s.gathers(r) {
		select {
		case err := <-r.answer:
			return err
		case <-r.ctx.Done():
			return s.leave(r)
		}
	}
	defer s.next()
	r.anchor = lease.NewAnchor()
	resp, err := s.to.lease.Renew(r.ctx, r.req)
	r.wanted = resp.GetWantedBy()
	return err
}

// gathers queues r if enough messages are under way, and counts one more if not.
func (s *renewals) gathers(r *renewal) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flying < maxRenewMessages {
		s.flying++
		return false
	}
	s.queue = append(s.queue, r)
	return true
}

// leave is the error for a caller who goes before the answer.
func (s *renewals) leave(r *renewal) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.queue, r)
	if i < 0 {
		return context.Cause(r.ctx)
	}
	s.queue = slices.Delete(s.queue, i, i+1)
	return rpc.Error(wire.Detail(lease.ErrUnavailable), "waited for answers to earlier renewals")
}

// next follows a message with another one, if anything has gathered.
func (s *renewals) next() {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(len(s.queue), wire.MaxRenewals)
	if n == 0 {
		s.flying--
		return
	}
	batch := s.queue[:n]
	s.queue = slices.Clone(s.queue[n:])
	s.client.calls.Go(func() { // within a call: that of the message before, or of one in it
		defer s.next()
		s.sendMany(batch)
	})
}

// sendMany lets the member take as long as the most patient caller does.
func (s *renewals) sendMany(batch []*renewal) {
	req := &pb.RenewManyRequest{}
	var deadline time.Time
	for _, r := range batch {
		req.Renewals = append(req.Renewals, r.req)
		if at, _ := r.ctx.Deadline(); at.After(deadline) {
			deadline = at
		}
	}
	ctx, cancel := context.WithDeadline(s.client.ctx, deadline)
	defer cancel()
	anchor := lease.NewAnchor()
	resp, err := s.to.lease.RenewMany(earlier(ctx), req)
	if n := len(resp.GetResults()); err == nil && n != len(batch) {
		err = fmt.Errorf("answer to %d renewals for %d", n, len(batch))
	}
	for i, r := range batch {
		answer := err
		if err == nil {
			r.anchor = anchor
			r.wanted, answer = renewed(resp.Results[i])
		}
		r.answer <- answer
	}
}

// renewed returns what a member says to one of many renewals.
func renewed(r *pb.RenewResult) (wanted string, err error) {
	switch {
	case r.GetError() != nil:
		return "", rpc.Error(r.Error, wire.Err(r.Error).Error())
	case r.GetRenewed() == nil:
		return "", errors.New("an answer that says neither renewed nor why not")
	}
	return r.Renewed.WantedBy, nil
}
