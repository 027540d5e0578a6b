package nodetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/lease"
)

// Eventually waits for a condition, and fails the test after WaitTimeout.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	poll.Every(5*time.Millisecond, WaitTimeout)(t, what, ok)
}

// Context returns a context that ends after WaitTimeout, or with the test.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), WaitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// Logger returns a logger that discards its output unless RAFTLEASE_TEST_LOG is set, because clusters are verbose.
func Logger(t testing.TB) hclog.Logger {
	if os.Getenv("RAFTLEASE_TEST_LOG") == "" {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Name: fmt.Sprintf("%.20s", t.Name()), Level: hclog.Debug})
}

// WithTimeout returns a context that ends after d.
func WithTimeout(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), d)
}

// TTL is the TTL of the leases that Acquire takes.
const TTL = 10 * time.Second

// Acquire takes a lease at n, or fails the test.
func Acquire(t testing.TB, n *raftlease.Node, name, owner string) lease.Grant {
	t.Helper()
	g, err := n.Acquire(Context(t), name, owner, TTL)
	if err != nil {
		t.Fatalf("acquire at node %s: %v", n.ID(), err)
	}
	return g
}

// AssertError checks err against want, which holds strings and errors. The text of err must contain each string. Of the
// errors that stop a node, such as raftlease.ErrDisk, err must match those in want and no others.
func AssertError(t testing.TB, err error, want ...any) {
	t.Helper()
	for _, w := range want {
		if text, ok := w.(string); ok && (err == nil || !strings.Contains(err.Error(), text)) {
			t.Errorf("error %v\nlacks %q", err, text)
		}
	}
	for _, kind := range []error{raftlease.ErrRemoved, raftlease.ErrDisk, raftlease.ErrDirectory, raftlease.ErrFounders, raftlease.ErrVersion} {
		if got := errors.Is(err, kind); got != slices.Contains(want, any(kind)) {
			t.Errorf("error %v\nis %q: %t", err, kind, got)
		}
	}
}

// AwaitStop waits until n has stopped by itself, and checks its error as AssertError does.
func AwaitStop(t testing.TB, n *raftlease.Node, want ...any) {
	t.Helper()
	select {
	case <-n.Done():
	case <-Context(t).Done():
		t.Fatalf("node %s has not stopped; it waits: %s", n.ID(), Parts(n).Members.WaitReason())
	}
	AssertError(t, n.Err(), want...)
	_, err := n.Acquire(Context(t), "job", "owner", TTL)
	AssertError(t, err, want...)
	if !errors.Is(err, lease.ErrClosed) {
		t.Errorf("acquire at a node that stopped: %v, want %v", err, lease.ErrClosed)
	}
}

// IsVoter reports whether n knows the member id as a voter.
func IsVoter(n *raftlease.Node, id string) bool {
	return slices.ContainsFunc(n.Status().Members, func(m raftlease.Member) bool { return m.ID == id && m.Voter })
}
