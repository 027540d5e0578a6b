package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// said is a client.Logger that collects.
type said struct{ lines chan string }

func (s said) Info(msg string, args ...any) { s.lines <- fmt.Sprintln(append([]any{msg}, args...)...) }
func (s said) Warn(msg string, args ...any) { s.Info(msg, args...) }

// Who waits for a lease, which may take for ever, is told at once that all members are gone, once, and
// what to do when others have their place.
func TestClient_TellsOfAnOutage(t *testing.T) {
	inTown(t, func(t *town) {
		log := said{make(chan string, 100)}
		hears := func(want string) {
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
		c := dial(t, client.Config{Logger: log, Dial: t.network.Host("client").Dial}, at("a"), at("b"))
		ended := make(chan error, 1)
		go func() {
			_, err := c.AcquireWait(ctx, "x", "waiter", time.Minute)
			ended <- err
		}()
		time.Sleep(time.Minute)
		ours.close("a")
		time.Sleep(time.Minute)
		if len(log.lines) > 0 {
			t.Errorf("with one member of two: %s", <-log.lines)
		}
		ours.close("b")
		hears("no cluster member is responding")
		time.Sleep(5 * time.Minute) // all pauses have long stopped growing
		ours.open("b")
		hears("cluster is responding again")
		time.Sleep(time.Minute)
		ours.close("b")
		hears("no cluster member is responding")
		t.cluster("new", "a", "b")
		hears("start the caller again")
		time.Sleep(time.Minute)
		select {
		case err := <-ended:
			if !errors.Is(err, lease.ErrClosed) {
				t.Errorf("the waiter ends with %v", err)
			}
		default:
			t.Error("it waits for ever for a cluster that is gone")
		}
		if len(log.lines) > 0 {
			t.Errorf("besides: %s", <-log.lines)
		}
		cancel()
		synctest.Wait()
	})
}

// The status of one address is asked for once. Nothing is tried again, and the log does not say so.
func TestClient_StatusOfOneMemberTellsOfNoOutage(t *testing.T) {
	inTown(t, func(t *town) {
		log := said{make(chan string, 100)}
		c := dial(t, client.Config{Logger: log, Dial: t.network.Host("client").Dial}, at("a"))
		if _, err := c.Status(bg, at("a")); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
		if synctest.Wait(); len(log.lines) > 0 {
			t.Error(<-log.lines)
		}
	})
}
