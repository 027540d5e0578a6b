package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/lease"
)

// clientCall is one method call of the client. Its name is the verb that a fake member passes to its hooks.
type clientCall struct {
	name     string
	readOnly bool
	call     func(ctx context.Context, c *client.Client) error
}

var someGrant = lease.Grant{Name: "x", Owner: "a", Token: 1}

var clientCalls = []clientCall{
	{"acquire", false, func(ctx context.Context, c *client.Client) error {
		_, err := c.Acquire(ctx, "x", "a", time.Minute)
		return err
	}},
	{"renew", false, func(ctx context.Context, c *client.Client) error {
		_, err := c.Renew(ctx, someGrant, time.Minute)
		return err
	}},
	{"release", false, func(ctx context.Context, c *client.Client) error { return c.Release(ctx, someGrant) }},
	{"put", false, func(ctx context.Context, c *client.Client) error { return c.Put(ctx, someGrant, []byte("v")) }},
	{"get", true, func(ctx context.Context, c *client.Client) error {
		_, err := c.Get(ctx, "x")
		return err
	}},
	{"get stale", true, func(ctx context.Context, c *client.Client) error {
		_, _, err := c.GetStale(ctx, "x")
		return err
	}},
	{"list", true, func(ctx context.Context, c *client.Client) error {
		_, err := c.List(ctx, "")
		return err
	}},
	{"list stale", true, func(ctx context.Context, c *client.Client) error {
		_, _, err := c.ListStale(ctx, "")
		return err
	}},
}

var (
	errRemoteUnavailable = wireError(lease.ErrUnavailable)
	errRemoteClosed      = wireError(lease.ErrClosed)
	errRemoteUnknown     = wireError(lease.ErrUnknownOutcome)
	errNoDetail          = connect.NewError(connect.CodeUnavailable, errors.New("a proxy says no"))
	errStopTest          = errors.New("the test has seen enough")
)

// holdSomeGrant returns a member option that makes someGrant a live grant in the member's store.
func holdSomeGrant(t testing.TB) func(*member) {
	return func(m *member) {
		if g, err := m.store.Acquire(bg, "x", "a", time.Minute); err != nil || g.Token != someGrant.Token {
			t.Fatalf("acquire: %+v, %v", g, err)
		}
	}
}

// respondWithErrors returns a member option that fails the first calls of verb with the given errors, in order, and
// executes later calls. It counts all calls of verb in calls.
func respondWithErrors(verb string, calls *atomic.Int64, responses ...error) func(*member) {
	return func(m *member) {
		m.intercept = func(_ context.Context, got string) error {
			if got != verb {
				return nil
			}
			if n := int(calls.Add(1)); n <= len(responses) {
				return responses[n-1]
			}
			return nil
		}
	}
}

func TestClient_RetriesUntilADefiniteAnswer(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	for _, v := range clientCalls {
		t.Run(v.name, func(t *testing.T) {
			var calls atomic.Int64
			m := startMember(t, newStore(t), holdSomeGrant(t), respondWithErrors(v.name, &calls, errRemoteUnavailable, errRemoteClosed, errRemoteUnknown, errNoDetail, errRemoteUnavailable))
			if err := v.call(testContext(t), dial(t, client.Config{}, m.addr)); err != nil {
				t.Errorf("got %v, want the sixth response", err)
			}
			if n := calls.Load(); n != 6 {
				t.Errorf("%d attempts, want 6", n)
			}
		})
	}
}

func TestClient_RefusalsAreFinal(t *testing.T) {
	for _, v := range clientCalls {
		for _, refusal := range []error{
			&lease.HeldError{Name: "x", Owner: "b", Token: 9, Remaining: time.Second},
			&lease.LostError{Name: "x", Owner: "a", Token: 1, Reason: lease.ReasonTaken, NewOwner: "b", NewToken: 9},
			&lease.InvalidError{Faults: []lease.Fault{{Field: "ttl", Value: "1m", Allowed: "1s to 2s"}}},
			lease.ErrNotFound,
		} {
			t.Run(fmt.Sprintf("%s, %T", v.name, refusal), func(t *testing.T) {
				var calls atomic.Int64
				m := startMember(t, newStore(t), respondWithErrors(v.name, &calls, errRemoteUnknown, wireError(refusal)))
				err := v.call(testContext(t), dial(t, client.Config{}, m.addr))
				if n := calls.Load(); n != 2 {
					t.Errorf("%d attempts, want 2", n)
				}
				if !strings.HasSuffix(err.Error(), refusal.Error()) {
					t.Errorf("got %v, want %v", err, refusal)
				}
				for _, kind := range []error{lease.ErrHeld, lease.ErrLost, lease.ErrInvalid, lease.ErrNotFound, lease.ErrUnavailable, lease.ErrUnknownOutcome} {
					want := errors.Is(refusal, kind)
					if v.name == "put" { // G6: the first attempt may have written
						want = kind == lease.ErrUnknownOutcome
					}
					if got := errors.Is(err, kind); got != want {
						t.Errorf("%v is %q: %v, want %v", err, kind, got, want)
					}
				}
			})
		}
	}
}

// G6: the choice between "not executed" and "outcome unknown" depends on all attempts. The context ends while the
// client dials another member, so that no attempt is in flight.
func TestClient_DistinguishesNotExecutedFromUnknown(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	for _, c := range []struct {
		name      string
		responses []error
		unknown   bool
	}{
		{"nothing but unavailable", []error{errRemoteUnavailable, errRemoteClosed, errRemoteUnavailable}, false},
		{"unknown at last", []error{errRemoteUnavailable, errRemoteUnknown}, true},
		{"unknown at first", []error{errRemoteUnknown, errRemoteUnavailable, errRemoteUnavailable}, true},
		{"an error without a detail", []error{errNoDetail, errRemoteUnavailable}, true},
	} {
		for _, v := range clientCalls {
			t.Run(c.name+", "+v.name, func(t *testing.T) {
				ctx, cancel := context.WithCancelCause(testContext(t))
				var calls atomic.Int64
				m := startMember(t, newStore(t), respondWithErrors(v.name, &calls, c.responses...))
				other := loopback.Addr(t)
				cl := dial(t, client.Config{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
					if addr == other && int(calls.Load()) == len(c.responses) {
						cancel(errStopTest)
					}
					return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
				}}, m.addr, other)
				cl.DisableTracking()
				want := lease.ErrUnavailable
				if c.unknown && !v.readOnly {
					want = lease.ErrUnknownOutcome
				}
				wantInterruptedError(t, v.call(ctx, cl), want)
			})
		}
	}
}

func TestClient_InterruptedAttemptHasAnUnknownOutcome(t *testing.T) {
	for _, v := range clientCalls {
		t.Run(v.name, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(testContext(t))
			m := startMember(t, newStore(t), func(m *member) {
				m.intercept = func(ctx context.Context, _ string) error {
					cancel(errStopTest)
					<-ctx.Done()
					return ctx.Err()
				}
			})
			want := lease.ErrUnavailable
			if !v.readOnly {
				want = lease.ErrUnknownOutcome
			}
			wantInterruptedError(t, v.call(ctx, dial(t, client.Config{}, m.addr)), want)
		})
	}
}

// wantInterruptedError checks the error of a call whose context was canceled with the cause errStopTest. The error must
// match want, which is either ErrUnavailable or ErrUnknownOutcome.
func wantInterruptedError(t testing.TB, err, want error) {
	t.Helper()
	for _, kind := range []error{lease.ErrUnavailable, lease.ErrUnknownOutcome} {
		if errors.Is(err, kind) != (kind == want) {
			t.Errorf("got %v, want %v alone", err, want)
		}
	}
	if !errors.Is(err, errStopTest) || !strings.Contains(err.Error(), "last attempt: member") {
		t.Errorf("got %v, want the cause and the last attempt", err)
	}
}

// G6: if a member responds exactly at the deadline that the client sent, the response still reaches the caller.
func TestClient_SendsAnEarlierDeadline(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	m := startMember(t, newStore(t), func(m *member) {
		m.intercept = func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return errRemoteUnavailable
		}
	})
	c := dial(t, client.Config{}, m.addr)
	for try := 0; ; try++ {
		ctx, cancel := context.WithTimeout(bg, time.Second)
		_, err := c.Acquire(ctx, "x", "a", time.Minute)
		cancel()
		if errors.Is(err, lease.ErrUnavailable) && errors.Is(err, context.DeadlineExceeded) {
			return
		}
		if try == 5 { // a stalled machine can delay the response
			t.Fatalf("got %v, want ErrUnavailable", err)
		}
	}
}

func TestClient_EndedContextSendsNothing(t *testing.T) {
	var calls atomic.Int64
	m := startMember(t, newStore(t), func(m *member) {
		m.intercept = func(context.Context, string) error {
			calls.Add(1)
			return nil
		}
	})
	c := dial(t, client.Config{}, m.addr)
	ctx, cancel := context.WithCancelCause(bg)
	cancel(errStopTest)
	for _, v := range clientCalls {
		err := v.call(ctx, c)
		if !errors.Is(err, lease.ErrUnavailable) || !errors.Is(err, errStopTest) || errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("%s: got %v, want ErrUnavailable and the cause", v.name, err)
		}
	}
	if n := calls.Load(); n != 0 {
		t.Errorf("%d calls arrived, want none", n)
	}
}

// G8: invalid calls are not sent, and the error lists every invalid argument.
func TestClient_ChecksArgumentsFirst(t *testing.T) {
	c := dial(t, client.Config{}, loopback.Addr(t))
	_, acquire := c.Acquire(bg, "", " a", 0)
	_, wait := c.AcquireWait(bg, "", " a", 0)
	_, renew := c.Renew(bg, lease.Grant{Name: "x"}, 0)
	_, get := c.Get(bg, "")
	_, list := c.List(bg, "\xff")
	_, status := c.Status(bg, "nowhere")
	_, transfer := c.Transfer(bg, strings.Repeat("x", 256))
	_, broken := c.Break(bg, "")
	for what, got := range map[string]struct {
		err    error
		faults int
	}{
		"acquire": {acquire, 3}, "wait": {wait, 3}, "renew": {renew, 3}, "get": {get, 1}, "list": {list, 1},
		"release": {c.Release(bg, lease.Grant{}), 3}, "put": {c.Put(bg, lease.Grant{}, make([]byte, lease.MaxDataLen+1)), 4},
		"watch":  {c.Watch(bg, "\xff", 0, nil), 1},
		"status": {status, 1}, "transfer": {transfer, 1}, "break": {broken, 1},
		"remove": {c.RemoveMember(bg, ""), 1},
	} {
		var invalid *lease.InvalidError
		if !errors.As(got.err, &invalid) || len(invalid.Faults) != got.faults {
			t.Errorf("%s: %v, want %d faults", what, got.err, got.faults)
		}
	}
}
