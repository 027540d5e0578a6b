package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func TestAcquireWait_PollsEarlyForABriefHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := memstore.New(), time.Now()
		defer s.Close()
		g, err := s.Acquire(t.Context(), "job", "holder", time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(20*time.Millisecond, func() { _ = s.Release(t.Context(), g) })
		_, err = acquireWait(t.Context(), struct{ lease.Store }{s}, "job", "waiter", time.Minute)
		if waited := time.Since(began); err != nil || waited > 30*time.Millisecond {
			t.Errorf("%v after %v, want the lease soon after 20 ms", err, waited)
		}
	})
}
