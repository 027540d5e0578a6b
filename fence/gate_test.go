package fence

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
	"pgregory.net/rapid"
)

var bg = context.Background()

// assertStale checks that err rejects token because highest was seen.
func assertStale(t testing.TB, err error, token, highest uint64) {
	t.Helper()
	var s *StaleError
	if !errors.As(err, &s) || s.Token != token || s.Highest != highest {
		t.Errorf("got %v, want token %d rejected as lower than %d", err, token, highest)
		return
	}
	if !errors.Is(err, ErrStale) || !errors.Is(err, lease.ErrLost) || errors.Is(err, lease.ErrHeld) {
		t.Errorf("%v is not ErrStale and lease.ErrLost", err)
	}
}

// G7: a token below the highest seen is rejected. Each name has its own mark.
func TestGate_Check(t *testing.T) {
	g := NewGate(NewMemory())
	for _, c := range []struct {
		name           string
		token, highest uint64 // highest is 0 if the token is accepted
	}{
		{"x", 7, 0}, {"x", 7, 0}, {"x", 9, 0}, {"x", 7, 9}, {"x", 8, 9}, {"x", 9, 0},
		{"y", 1, 0}, {"y", 2, 0}, {"y", 1, 2}, {"x", lease.MaxToken, 0}, {"x", 9, lease.MaxToken},
	} {
		check := g.Check(bg, c.name, c.token)
		do := g.Do(bg, c.name, c.token, func(context.Context) error { return nil })
		for _, err := range []error{check, do} {
			if c.highest != 0 {
				assertStale(t, err, c.token, c.highest)
			} else if err != nil {
				t.Errorf("%q with token %d: %v", c.name, c.token, err)
			}
		}
	}
	if n := len(g.lanes); n != 0 {
		t.Errorf("%d lanes leaked", n)
	}
}

// G8: an invalid name or token is rejected and raises no mark.
func TestGate_BadInput(t *testing.T) {
	m := NewMemory()
	g := NewGate(m)
	for _, c := range []struct {
		name  string
		token uint64
	}{{"", 1}, {"x", 0}, {"x", lease.MaxToken + 1}, {" x", 1}, {"\xff", 1}} {
		for _, err := range []error{
			g.Check(bg, c.name, c.token),
			g.Do(bg, c.name, c.token, func(context.Context) error {
				t.Error("acted")
				return nil
			}),
		} {
			if !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("%q with token %d: %v", c.name, c.token, err)
			}
		}
	}
	if len(m.marks) != 0 {
		t.Errorf("marks %v", m.marks)
	}
}

type brokenMarks struct{ err error }

func (b brokenMarks) Raise(context.Context, string, uint64) (uint64, error) { return 0, b.err }

// A token that cannot be checked is rejected.
func TestGate_MarksFail(t *testing.T) {
	broken := errors.New("disk full")
	g := NewGate(brokenMarks{broken})
	if err := g.Check(bg, "x", 1); !errors.Is(err, broken) || errors.Is(err, ErrStale) {
		t.Errorf("check: %v", err)
	}
	err := g.Do(bg, "x", 1, func(context.Context) error {
		t.Error("acted")
		return nil
	})
	if !errors.Is(err, broken) {
		t.Errorf("do: %v", err)
	}
}

func TestGate_DoPropagatesErrorsAndPanics(t *testing.T) {
	boom := errors.New("boom")
	g := NewGate(NewMemory())
	if err := g.Do(bg, "x", 1, func(context.Context) error { return boom }); err != boom {
		t.Errorf("%v, want %v", err, boom)
	}
	func() {
		defer func() {
			if recover() == nil {
				t.Error("Do swallowed the panic")
			}
		}()
		_ = g.Do(bg, "x", 1, func(context.Context) error { panic(boom) })
	}()
	if err := g.Do(bg, "x", 2, func(context.Context) error { return nil }); err != nil {
		t.Errorf("after a panic: %v", err)
	}
}

// marksFunc adapts a function to Marks.
type marksFunc func(ctx context.Context, name string, token uint64) (uint64, error)

func (f marksFunc) Raise(ctx context.Context, name string, token uint64) (uint64, error) {
	return f(ctx, name, token)
}

// Marks that panic run no operation, and do not block the next token.
func TestGate_SurvivesAPanicOfItsMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(marksFunc(func(_ context.Context, _ string, token uint64) (uint64, error) {
			if token == 1 {
				panic("boom")
			}
			return token, nil
		}))
		operations := 0
		count := func(context.Context) error { operations++; return nil }
		func() {
			defer func() {
				if recover() == nil {
					t.Error("Do swallowed the panic")
				}
			}()
			_ = g.Do(bg, "x", 1, count)
		}()
		if err := g.Do(bg, "x", 2, count); err != nil || operations != 1 {
			t.Errorf("got %v after %d operations, want only the second", err, operations)
		}
	})
}

// An operation that ignores its context blocks the higher tokens of its own lease only.
func TestGate_HangingOperationBlocksOneLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(NewMemory())
		var hanging sync.WaitGroup
		defer hanging.Wait()
		hanging.Go(func() { _ = g.Do(bg, "x", 1, func(context.Context) error { time.Sleep(time.Hour); return nil }) })
		synctest.Wait()
		for name, want := range map[string]error{"x": context.DeadlineExceeded, "y": nil} {
			ctx, cancel := context.WithTimeout(bg, time.Minute)
			if err := g.Do(ctx, name, 2, func(context.Context) error { return nil }); !errors.Is(err, want) {
				t.Errorf("lease %s: got %v, want %v", name, err, want)
			}
			cancel()
		}
	})
}

// G7: a higher token cancels the operations with lower tokens, and starts after they have returned.
func TestGate_LargerTokenWaitsForSmallerOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(NewMemory())
		var all sync.WaitGroup
		var mu sync.Mutex
		var begun, returned, next time.Time
		begun = time.Now()
		for range 3 {
			all.Go(func() {
				err := g.Do(bg, "x", 7, func(ctx context.Context) error {
					<-ctx.Done()
					assertStale(t, context.Cause(ctx), 7, 8)
					time.Sleep(time.Second) // it takes a while to stop
					mu.Lock()
					defer mu.Unlock()
					returned = time.Now()
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(time.Minute)
		all.Go(func() {
			err := g.Do(bg, "x", 8, func(ctx context.Context) error {
				next = time.Now()
				return ctx.Err()
			})
			if err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		err := g.Do(bg, "x", 7, func(context.Context) error {
			t.Error("7 ran after 8 had arrived")
			return nil
		})
		assertStale(t, err, 7, 8)
		all.Wait()
		if returned.Sub(begun) != time.Minute+time.Second || !next.Equal(returned) {
			t.Errorf("8 began %v after 7 returned, which was after %v", next.Sub(returned), returned.Sub(begun))
		}
		if n := len(g.lanes); n != 0 {
			t.Errorf("%d lanes leaked", n)
		}
	})
}

func TestGate_WaitingEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(NewMemory())
		ctx, cancel := context.WithTimeout(bg, time.Minute)
		defer cancel()
		stuck := make(chan struct{})
		var all sync.WaitGroup
		all.Go(func() {
			_ = g.Do(bg, "x", 7, func(context.Context) error {
				<-stuck
				return nil
			})
		})
		synctest.Wait()
		err := g.Do(ctx, "x", 8, func(context.Context) error {
			t.Error("8 ran concurrently with 7")
			return nil
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want context.DeadlineExceeded", err)
		}
		close(stuck)
		all.Wait()
	})
}

// A waiting operation is rejected as soon as a higher token arrives, not when its turn comes.
func TestGate_HigherTokenRejectsWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(NewMemory())
		stuck := make(chan struct{})
		var all sync.WaitGroup
		all.Go(func() {
			_ = g.Do(bg, "x", 7, func(context.Context) error {
				<-stuck
				return nil
			})
		})
		synctest.Wait()
		waiter := make(chan error, 1)
		all.Go(func() {
			waiter <- g.Do(bg, "x", 8, func(context.Context) error {
				t.Error("8 ran after 9 had arrived")
				return nil
			})
		})
		synctest.Wait()
		all.Go(func() {
			if err := g.Do(bg, "x", 9, func(context.Context) error { return nil }); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		select {
		case err := <-waiter:
			assertStale(t, err, 8, 9)
		default:
			t.Error("8 is still waiting although it is stale")
		}
		close(stuck)
		all.Wait()
	})
}

// slowMarks pauses before and after each Raise.
type slowMarks struct {
	Marks
	pause func()
}

func (s slowMarks) Raise(ctx context.Context, name string, token uint64) (uint64, error) {
	s.pause()
	defer s.pause()
	return s.Marks.Raise(ctx, name, token)
}

// G7: in any order of arrival, an operation with a lower token never starts after one with a higher token, and
// never runs concurrently with it.
func TestGate_OrdersOperationsByToken(t *testing.T) {
	rapid.Check(seed.Rapid(t), func(r *rapid.T) {
		tokens := rapid.SliceOfN(rapid.Uint64Range(1, 5), 2, 20).Draw(r, "tokens")
		pauses := rapid.SliceOfN(rapid.IntRange(0, 5), len(tokens)*4, len(tokens)*4).Draw(r, "pauses")
		synctest.Test(t, func(t *testing.T) {
			n := 0
			var mu sync.Mutex
			pause := func() {
				mu.Lock()
				d := pauses[n%len(pauses)]
				n++
				mu.Unlock()
				time.Sleep(time.Duration(d) * time.Second)
			}
			g := NewGate(slowMarks{NewMemory(), pause})
			var highest uint64
			running := map[uint64]int{}
			var all sync.WaitGroup
			for _, token := range tokens {
				all.Go(func() {
					pause()
					err := g.Do(bg, "x", token, func(context.Context) error {
						mu.Lock()
						if token < highest {
							t.Errorf("%d began after %d", token, highest)
						}
						highest = max(highest, token)
						running[token]++
						if len(running) > 1 {
							t.Errorf("tokens %v run concurrently", running)
						}
						mu.Unlock()
						pause()
						mu.Lock()
						defer mu.Unlock()
						running[token]--
						if running[token] == 0 {
							delete(running, token)
						}
						return nil
					})
					if err != nil && !errors.Is(err, ErrStale) {
						t.Error(err)
					}
				})
			}
			all.Wait()
		})
	})
}

func TestNewGate_WithoutMarks(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	NewGate(nil)
}

// A busy resource always has an operation in flight, so its lane is never deleted. The lane must still forget finished
// operations.
func TestGate_ForgetsFinishedOperations(t *testing.T) {
	g := NewGate(NewMemory())
	_ = g.Do(bg, "job", 1, func(context.Context) error {
		for range 100 {
			_ = g.Do(bg, "job", 1, func(context.Context) error { return nil })
		}
		if n := len(g.lanes["job"].running); n != 1 {
			t.Errorf("the lane tracks %d operations, want 1", n)
		}
		return nil
	})
}

// mapMarks is a user's own implementation of Marks, which keeps the names that it receives.
type mapMarks map[string]uint64

func (m mapMarks) Raise(_ context.Context, name string, token uint64) (uint64, error) {
	m[name] = max(m[name], token)
	return m[name], nil
}

// G7: a stale token is rejected although the memory of earlier requests has been reused.
func TestGate_KeepsNoMemoryOfTheCaller(t *testing.T) {
	var request borrow.Buffer
	g := NewGate(mapMarks{})
	err := errors.Join(g.Check(bg, request.String("x"), 9), g.Do(bg, request.String("y"), 9, func(context.Context) error { return nil }))
	if err != nil {
		t.Fatal(err)
	}
	request.Reuse()
	assertStale(t, g.Check(bg, "x", 5), 5, 9)
	assertStale(t, g.Check(bg, "y", 5), 5, 9)
}
