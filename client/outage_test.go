package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// logRecorder is a client.Logger that collects its messages.
type logRecorder struct{ lines chan string }

func (s logRecorder) Info(msg string, args ...any) {
	s.lines <- fmt.Sprintln(append([]any{msg}, args...)...)
}
func (s logRecorder) Warn(msg string, args ...any) { s.Info(msg, args...) }

// A waiting acquire may block forever, so the client logs promptly, and only once, that no member responds. It also
// logs what to do when another cluster has taken over the addresses.
func TestClient_LogsAnOutage(t *testing.T) {
	withNetwork(t, func(t *testNetwork) {
		log := logRecorder{make(chan string, 100)}
		wantLogged := func(want string) {
			t.Helper()
			begun := time.Now()
			if got := <-log.lines; !strings.Contains(got, want) || time.Since(begun) > 10*time.Second {
				t.Errorf("%q after %v, want %q", got, time.Since(begun), want)
			}
		}
		ours := t.cluster("ours", "a", "b")
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		if _, err := ours.store.Acquire(ctx, "x", "holder", 23*time.Hour); err != nil {
			t.Fatal(err)
		}
		c := dial(t, client.Config{Logger: log, Dial: t.network.Host("client").Dial}, addrOf("a"), addrOf("b"))
		ended := make(chan error, 1)
		go func() {
			_, err := c.AcquireWait(ctx, "x", "waiter", time.Minute)
			ended <- err
		}()
		time.Sleep(time.Minute)
		ours.removeMember("a")
		time.Sleep(time.Minute)
		if len(log.lines) > 0 {
			t.Errorf("with one member of two: %s", <-log.lines)
		}
		ours.removeMember("b")
		wantLogged("no cluster member is responding")
		time.Sleep(5 * time.Minute) // the backoff reaches its maximum
		ours.addMember("b")
		wantLogged("cluster is responding again")
		time.Sleep(time.Minute)
		ours.removeMember("b")
		wantLogged("no cluster member is responding")
		t.cluster("new", "a", "b")
		wantLogged("start the caller again")
		time.Sleep(time.Minute)
		select {
		case err := <-ended:
			if !errors.Is(err, lease.ErrClosed) {
				t.Errorf("the waiter ends with %v", err)
			}
		default:
			t.Error("the waiter still waits for a cluster that is gone")
		}
		if len(log.lines) > 0 {
			t.Errorf("unexpected message: %s", <-log.lines)
		}
		cancel()
		synctest.Wait()
	})
}

// Status for one address makes a single attempt, so the client must not log that it is retrying.
func TestClient_StatusOfOneMemberLogsNoOutage(t *testing.T) {
	withNetwork(t, func(t *testNetwork) {
		log := logRecorder{make(chan string, 100)}
		c := dial(t, client.Config{Logger: log, Dial: t.network.Host("client").Dial}, addrOf("a"))
		if _, err := c.Status(bg, addrOf("a")); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
		synctest.Wait()
		if len(log.lines) > 0 {
			t.Error(<-log.lines)
		}
	})
}

// A service passes on its optional logger.
func TestClient_LogsAnOutageWithANilSlogLogger(t *testing.T) {
	withNetwork(t, func(t *testNetwork) {
		c := dial(t, client.Config{Logger: (*slog.Logger)(nil), Dial: t.network.Host("client").Dial}, addrOf("a"))
		ctx, cancel := context.WithTimeout(bg, time.Minute)
		defer cancel()
		if _, err := c.Acquire(ctx, "x", "owner", time.Minute); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
	})
}

// Nodes that replace a lost cluster have no cluster ID until they inherit that of their predecessor.
func TestClient_WaitsForNodesWithoutACluster(t *testing.T) {
	withNetwork(t, func(t *testNetwork) {
		ours, c := t.cluster("ours", "a"), t.client("client", addrOf("a"))
		if _, err := c.Acquire(bg, "x", "me", time.Minute); err != nil {
			t.Fatal(err)
		}
		ours.removeMember("a")
		forming := t.cluster("", "a")
		ended := make(chan error, 1)
		go func() {
			_, err := c.AcquireWait(t.Context(), "y", "me", time.Minute)
			ended <- err
		}()
		time.Sleep(time.Minute)
		forming.removeMember("a")
		ours.addMember("a")
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// A node that has not joined yet does not hide that the others are in a new cluster.
func TestClient_NoticesAnotherClusterBesideANodeWithoutOne(t *testing.T) {
	withNetwork(t, func(t *testNetwork) {
		ours, c := t.cluster("ours", "a", "b"), t.client("client", addrOf("a"), addrOf("b"))
		if _, err := c.Acquire(bg, "x", "me", time.Minute); err != nil {
			t.Fatal(err)
		}
		ours.removeMember("a")
		ours.removeMember("b")
		t.cluster("theirs", "a")
		t.cluster("", "b")
		ctx, cancel := context.WithTimeout(bg, time.Minute)
		defer cancel()
		if _, err := c.AcquireWait(ctx, "y", "me", time.Minute); !errors.Is(err, lease.ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}

// A node that starts just after its client is no outage.
func TestClient_LogsNoOutageBelowASecond(t *testing.T) {
	for down, wantLines := range map[time.Duration]int{300 * time.Millisecond: 0, 950 * time.Millisecond: 0, 3 * time.Second: 2} {
		withNetwork(t, func(t *testNetwork) {
			log := logRecorder{make(chan string, 100)}
			cluster := t.cluster("ours", "a")
			cluster.removeMember("a")
			c := dial(t, client.Config{Logger: log, Dial: t.network.Host("client").Dial}, addrOf("a"))
			acquired := make(chan error, 1)
			go func() {
				_, err := c.Acquire(bg, "x", "owner", time.Minute)
				acquired <- err
			}()
			time.Sleep(down)
			cluster.addMember("a")
			if err := <-acquired; err != nil || len(log.lines) != wantLines {
				t.Errorf("down for %v: error %v and %d log lines, want %d", down, err, len(log.lines), wantLines)
			}
		})
	}
}

// The client still opens, because the service's other work may need no lease.
func TestOpen_WarnsIfGODEBUGTurnsOffHTTP2(t *testing.T) {
	for setting, wantLines := range map[string]int{"http2client=0": 1, "http2server=0": 0, "": 0} {
		t.Setenv("GODEBUG", setting)
		log := logRecorder{make(chan string, 100)}
		dial(t, client.Config{Logger: log}, "127.0.0.1:7400")
		if len(log.lines) != wantLines || (wantLines > 0 && !strings.Contains(<-log.lines, setting)) {
			t.Errorf("GODEBUG=%s: want %d warnings that name the setting", setting, wantLines)
		}
	}
}
