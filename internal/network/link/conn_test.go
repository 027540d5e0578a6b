package link

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/network/admission"
)

// G8: a caller that violates the protocol or a limit is disconnected before it uses many resources. Package transport
// has the tests in which both sides behave correctly.
func TestConn_DisconnectsCallersThat(t *testing.T) {
	hangs := func(t *async.Task, _ []byte, respond func([]byte)) {
		t.Go(func(ctx context.Context) {
			<-ctx.Done()
			respond(nil)
		})
	}
	for name, c := range map[string]struct {
		handle Handler
		step   uint64 // difference between consecutive call IDs
	}{
		"make too many calls": {hangs, 1},
		"use one id for all":  {hangs, 0},
		"read no responses":   {func(_ *async.Task, _ []byte, respond func([]byte)) { respond(make([]byte, 2*smallWriteSize)) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const maxCalls = 10
				caller, member := net.Pipe()
				defer caller.Close()
				go Serving(t.Context(), member, Config{MaxCalls: maxCalls, Unread: admission.NewBytes(maxCalls * 2 * smallWriteSize)}, c.handle).Run(func() {})
				for i := range uint64(maxCalls + 2) {
					if _, err := caller.Write(binary.BigEndian.AppendUint64([]byte{0, 0, 0, 0, frameRequest}, i*c.step)); err != nil {
						return
					}
					synctest.Wait()
				}
				t.Error("the connection is still open")
			})
		})
	}
}

// G6: a caller that never sends anything gets frameBye, and loses its connection.
func TestConn_EndsWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, member := net.Pipe()
		defer caller.Close()
		go Serving(t.Context(), member, Config{Idle: time.Minute}, nil).Run(func() {})
		caller.SetDeadline(time.Now().Add(2 * time.Minute))
		if got, err := io.ReadAll(caller); err != nil || len(got) < frameHeaderSize || got[4] != frameBye {
			t.Errorf("got %q, %v, want frameBye", got, err)
		}
	})
}

// One goroutine delivers the responses of all holders, so a caller that does not read must not block it.
func TestConn_RespondNeverBlocks(t *testing.T) {
	for _, unread := range []*admission.Bytes{nil, admission.NewBytes(8 * maxQueuedBytes)} {
		synctest.Test(t, func(t *testing.T) {
			caller, member := net.Pipe()
			defer caller.Close()
			responders := make(chan func([]byte), 1)
			go Serving(t.Context(), member, Config{MaxCalls: 10, Unread: unread}, func(_ *async.Task, _ []byte, respond func([]byte)) {
				responders <- respond
			}).Run(func() {})
			began := time.Now()
			for id, size := range []int{1, maxQueuedBytes, maxQueuedBytes, 1} {
				caller.Write(binary.BigEndian.AppendUint64([]byte{0, 0, 0, 0, frameRequest}, uint64(id)))
				(<-responders)(make([]byte, size))
				if time.Since(began) > 0 {
					t.Fatalf("response %d waited for %v", id, time.Since(began))
				}
			}
		})
	}
}

// For the race detector: the map of handlers is replaced after many calls have ended, while the next frame arrives.
func TestConn_ShrinksHandlerMapWhileReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls = 1100
		caller, member := net.Pipe()
		defer caller.Close()
		responders := make(chan func([]byte), calls)
		go Serving(t.Context(), member, Config{MaxCalls: calls, MaxRequest: 1}, func(_ *async.Task, _ []byte, respond func([]byte)) {
			responders <- respond
		}).Run(func() {})
		for id := range uint64(calls) {
			caller.Write(binary.BigEndian.AppendUint64([]byte{0, 0, 0, 0, frameRequest}, id))
		}
		caller.Write(binary.BigEndian.AppendUint64([]byte{0, 0, 0, 1, frameRequest}, calls))
		for range calls {
			(<-responders)(nil)
		}
	})
}

// A task keeps a reference to its last call, and may be cancelled long after the response. That must not cancel another
// call.
func TestConn_ALateCancellationEndsNoOtherCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, member := net.Pipe()
		defer caller.Close()
		cfg, responders, outcomes := Config{MaxCalls: 10}, make(chan func([]byte), 1), make(chan error, 1)
		go Serving(t.Context(), member, cfg, func(_ *async.Task, _ []byte, respond func([]byte)) { responders <- respond }).Run(func() {})
		c := Calling(caller, cfg)
		go c.Run(func() {})
		first, second := async.New(t.Context()), async.New(t.Context())
		for i, task := range []*async.Task{first, first, second} {
			c.Start(task, nil, func(_ []byte, err error) { outcomes <- err })
			if task == second {
				first.Cancel(context.Canceled)
			}
			(<-responders)(nil)
			if err := <-outcomes; err != nil {
				t.Errorf("call %d: %v", i, err)
			}
		}
	})
}

// Cancellations are paced like requests. Thousands of them fit into one read.
func TestConn_PacesRequestsAndCancellations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, member := net.Pipe()
		defer caller.Close()
		var handled []time.Duration
		began := time.Now()
		cfg := Config{MaxCalls: 1, Pace: func() { time.Sleep(time.Millisecond) }}
		go Serving(t.Context(), member, cfg, func(_ *async.Task, _ []byte, respond func([]byte)) {
			handled = append(handled, time.Since(began))
			respond(nil)
		}).Run(func() {})
		var frames []byte
		for _, kind := range []byte{frameCancel, framePong, frameCancel, frameRequest} {
			frames = binary.BigEndian.AppendUint64(append(frames, 0, 0, 0, 0, kind), 1)
		}
		_, _ = caller.Write(frames)
		if _, err := caller.Read(make([]byte, frameHeaderSize)); err != nil || handled[0] != 3*time.Millisecond {
			t.Errorf("handled after %v, %v, want 3ms", handled, err)
		}
	})
}

// A caller's ping is queued behind its own requests. The caller must not close the connection while the member is
// still reading those requests and has not responded yet.
func TestConn_SurvivesRequestBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls, pace = 1000, 10 * time.Millisecond
		caller, member := net.Pipe()
		var begun atomic.Int32
		cfg := Config{MaxCalls: calls, MaxRequest: smallWriteSize, Pace: func() { time.Sleep(pace) }}
		go Serving(t.Context(), member, cfg, func(t *async.Task, _ []byte, respond func([]byte)) {
			begun.Add(1)
			t.Go(func(ctx context.Context) {
				<-ctx.Done()
				respond(nil)
			})
		}).Run(func() {})
		c, ended := Calling(caller, cfg), make(chan error, 1)
		go func() { ended <- c.Run(func() {}) }()
		for range calls {
			c.Start(async.New(context.Background()), make([]byte, 200), func([]byte, error) {})
		}
		select {
		case err := <-ended:
			t.Errorf("ended after %d calls had begun: %v", begun.Load(), err)
		case <-time.After(2 * calls * pace):
			if begun.Load() != calls {
				t.Errorf("%d calls have begun, want %d", begun.Load(), calls)
			}
		}
		c.Close()
		time.Sleep(time.Minute) // for the member to read the rest
	})
}
