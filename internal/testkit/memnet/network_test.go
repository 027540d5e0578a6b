package memnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// connPair returns both ends of a connection from host a to host b.
func connPair(t testing.TB, n *Network) (atA, atB net.Conn) {
	t.Helper()
	ln, err := n.Host("b").Listen("b:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	atA, err = n.Host("a").Dial(t.Context(), ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	atB, err = ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		atA.Close()
		atB.Close()
	})
	return atA, atB
}

func write(t testing.TB, c net.Conn, s string) {
	t.Helper()
	if _, err := io.WriteString(c, s); err != nil {
		t.Fatalf("Write: %v", err)
	}
}

func read(t testing.TB, c net.Conn, want string) {
	t.Helper()
	b := make([]byte, len(want))
	if _, err := io.ReadFull(c, b); err != nil {
		t.Fatalf("Read: %v, want %q", err, want)
	}
	if string(b) != want {
		t.Fatalf("Read got %q, want %q", b, want)
	}
}

func TestNetwork_DelaysEveryMessageInOneDirection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		atA, atB := connPair(t, n)
		delays := []time.Duration{3 * time.Second, time.Second}
		n.SetLink("a", "b", Link{Delay: func() (d time.Duration) {
			if len(delays) > 0 {
				d, delays = delays[0], delays[1:]
			}
			return d
		}})
		start := time.Now()
		write(t, atA, "slow ")
		write(t, atA, "quick") // must not overtake the slower message
		read(t, atB, "slow quick")
		if got := time.Since(start); got != 3*time.Second {
			t.Errorf("arrived after %v, want 3s", got)
		}
		start = time.Now()
		write(t, atB, "back")
		read(t, atA, "back")
		if got := time.Since(start); got != 0 {
			t.Errorf("the way back took %v, want 0s", got)
		}
	})
}

func TestNetwork_LimitsTheBandwidthOfEachConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		atA, atB := connPair(t, n)
		otherAtA, otherAtB := connPair(t, n)
		n.SetLink("a", "b", Link{Bandwidth: segmentSize, Delay: func() time.Duration { return time.Minute }})
		start, one := time.Now(), strings.Repeat("x", segmentSize)
		arrives := func(c net.Conn, s string, want time.Duration) {
			t.Helper()
			read(t, c, s)
			if time.Since(start) != want {
				t.Errorf("%d bytes arrived after %v, want %v", len(s), time.Since(start), want)
			}
		}
		write(t, atA, one+one)
		write(t, atA, one)
		write(t, otherAtA, one)
		write(t, atB, one)
		arrives(atA, one, 0) // the other direction
		arrives(otherAtB, one, time.Minute+time.Second)
		arrives(atB, one, time.Minute+time.Second)
		arrives(atB, one+one, time.Minute+3*time.Second)

		start = time.Now()
		write(t, atA, one) // an idle link does not accumulate unused bandwidth
		arrives(atB, one, time.Minute+time.Second)
	})
}

func TestNetwork_CutDelaysDataUntilHealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		atA, atB := connPair(t, n)
		n.SetLink("a", "b", Link{Cut: true})
		write(t, atA, "kept")
		atB.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := atB.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("Read over a cut link: %v, want deadline exceeded", err)
		}
		write(t, atB, "back") // only one direction is cut
		read(t, atA, "back")

		atB.SetReadDeadline(time.Time{})
		heal := time.AfterFunc(time.Hour, func() { n.SetLink("a", "b", Link{}) })
		defer heal.Stop()
		read(t, atB, "kept")
	})
}

func TestNetwork_CutDelaysClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		atA, atB := connPair(t, n)
		n.SetLink("a", "b", Link{Cut: true})
		atA.Close()
		write(t, atB, strings.Repeat("x", windowSize)) // the close has not arrived yet
		wrote := make(chan error, 1)
		go func() {
			_, err := io.WriteString(atB, "more")
			wrote <- err
		}()
		synctest.Wait()
		select {
		case err := <-wrote:
			t.Fatalf("Write into a full window returned %v, want it to wait", err)
		default:
		}
		n.SetLink("a", "b", Link{})
		if err := <-wrote; !errors.Is(err, syscall.EPIPE) {
			t.Errorf("Write after the end arrived: %v, want EPIPE", err)
		}
		if _, err := atB.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("Read after the end arrived: %v, want EOF", err)
		}
	})
}

func TestNetwork_LostMessageResetsItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		atA, atB := connPair(t, n)
		n.SetLink("a", "b", Link{Lose: func() bool { return true }})
		write(t, atA, "lost") // the write succeeds
		for _, c := range []net.Conn{atA, atB} {
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("Read: %v, want a reset", err)
			}
			if _, err := c.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("Write: %v, want a reset", err)
			}
		}
	})
}

func TestNetwork_Dial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		a, b := n.Host("a"), n.Host("b")
		if _, err := a.Dial(t.Context(), "b:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("Dial without a listener: %v, want refused", err)
		}
		ln, err := b.Listen("b:1")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.Listen("b:1"); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("Listen twice: %v, want address in use", err)
		}
		if _, err := a.Listen("b:2"); !errors.Is(err, syscall.EADDRNOTAVAIL) {
			t.Errorf("Listen on another host: %v, want address not available", err)
		}
		for _, w := range []direction{{"a", "b"}, {"b", "a"}} {
			n.SetLink(w.from, w.to, Link{Cut: true})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := a.Dial(ctx, "b:1"); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Dial with %v cut: %v, want deadline exceeded", w, err)
			}
			cancel()
			n.SetLink(w.from, w.to, Link{})
		}
		c, err := a.Dial(t.Context(), "b:1")
		if err != nil {
			t.Fatal(err)
		}
		n.Crash("b")
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("Read after a crash: %v, want a reset", err)
		}
		if _, err := ln.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after a crash: %v, want closed", err)
		}
		if len(n.pipes) != 0 {
			t.Errorf("%d pipes are left, want 0", len(n.pipes))
		}
	})
}

func TestNetwork_CloseDeliversWhatWasWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		atA, atB := connPair(t, n)
		write(t, atA, "last words")
		atA.Close()
		if got, err := io.ReadAll(atB); err != nil || string(got) != "last words" {
			t.Errorf("ReadAll: %q, %v", got, err)
		}
		if _, err := atA.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Read of a closed connection: %v, want closed", err)
		}
		atB.Close()
		if len(n.pipes) != 0 {
			t.Errorf("%d pipes are left, want 0", len(n.pipes))
		}
	})
}

func TestLink_HoldsBackLargeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		atA, atB := connPair(t, n)
		n.SetLink("a", "b", Link{MaxMessage: 2})
		for _, message := range []string{"ab", "large", "c"} {
			if _, err := atA.Write([]byte(message)); err != nil {
				t.Fatal(err)
			}
		}
		atA.Close()
		atB.SetReadDeadline(time.Now().Add(time.Minute))
		if got, err := io.ReadAll(atB); string(got) != "ab" || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("under the limit: %q, %v", got, err)
		}
		n.SetLink("a", "b", Link{})
		atB.SetReadDeadline(time.Time{})
		if got, err := io.ReadAll(atB); string(got) != "largec" || err != nil {
			t.Errorf("after the limit: %q, %v", got, err)
		}
	})
}

func TestNetwork_ResetKeepsListeners(t *testing.T) {
	n := New()
	ln, err := n.Host("b").Listen("b:1")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	atA, _ := connPair(t, n)
	n.Reset("b")
	if _, err := atA.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read: %v, want a reset", err)
	}
	if _, err := n.Host("a").Dial(t.Context(), "b:1"); err != nil {
		t.Error(err)
	}
}
