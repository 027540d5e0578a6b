package guide

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// bank transfers money as the guide says: one transaction checks both tokens and records the transfer's ID.
type bank struct {
	gate *fence.Gate

	mu       sync.Mutex
	balances map[string]int
	recorded map[string]bool
}

func newBank() *bank {
	return &bank{gate: fence.NewGate(fence.NewMemory()), balances: map[string]int{}, recorded: map[string]bool{}}
}

func noBankFault(context.Context) error { return nil }

// transfer returns a function that moves 10 units. It reads the balances before its transaction, so it relies on the locks.
func (b *bank) transfer(id string, afterRead, afterCommit func(context.Context) error) transferFunc {
	return func(ctx context.Context, from, to lease.Grant) error {
		source, target := strings.TrimPrefix(from.Name, "bank/account/"), strings.TrimPrefix(to.Name, "bank/account/")
		b.mu.Lock()
		read := maps.Clone(b.balances)
		b.mu.Unlock()
		if err := afterRead(ctx); err != nil {
			return err
		}
		b.mu.Lock()
		err := errors.Join(b.gate.Check(ctx, from.Name, from.Token), b.gate.Check(ctx, to.Name, to.Token))
		if err == nil && !b.recorded[id] {
			b.balances[source], b.balances[target], b.recorded[id] = read[source]-10, read[target]+10, true
		}
		b.mu.Unlock()
		if err != nil {
			return err
		}
		return afterCommit(ctx)
	}
}

func (b *bank) wantBalances(t *testing.T, want map[string]int) {
	t.Helper()
	if !maps.Equal(b.balances, want) {
		t.Errorf("the balances are %v, want %v", b.balances, want)
	}
}

// A replica fails between its read and its write, while another transfer changes one of its two accounts.
func TestTransfer_LosesNoUpdateThroughAFault(t *testing.T) {
	forEachHolderFault(t, func(t *testing.T, c *faultyCluster) {
		ctx, b := t.Context(), newBank()
		c.retryAfterFault(
			func() { _ = lockAccountsAtOnce(ctx, c.victim, "ann", "shop", b.transfer("1", c.strike, noBankFault)) },
			func() error {
				return lockAccountsAtOnce(ctx, c.healthy, "bob", "shop", b.transfer("2", noBankFault, noBankFault))
			})
		b.wantBalances(t, map[string]int{"bob": -10, "shop": 10})
	})
}

// A replica fails just after its commit, and the client repeats the transfer.
func TestTransfer_MovesMoneyOnceThroughAFault(t *testing.T) {
	forEachHolderFault(t, func(t *testing.T, c *faultyCluster) {
		ctx, b := t.Context(), newBank()
		c.retryAfterFault(
			func() { _ = lockAccountsAtOnce(ctx, c.victim, "shop", "ann", b.transfer("1", noBankFault, c.strike)) },
			func() error {
				return lockAccountsAtOnce(ctx, c.healthy, "shop", "ann", b.transfer("1", noBankFault, noBankFault))
			})
		b.wantBalances(t, map[string]int{"shop": -10, "ann": 10})
	})
}

func TestTransfer_StopsWhenEitherLeaseIsLost(t *testing.T) {
	for _, account := range []string{"ann", "shop"} {
		synctest.Test(t, func(t *testing.T) {
			store, b := memstore.New(), newBank()
			defer store.Close()
			lose := func(ctx context.Context) error {
				_, err := store.Break(ctx, "bank/account/"+account)
				check(t, err)
				time.Sleep(lease.DefaultTTL / 2)
				return ctx.Err()
			}
			wantError(t, lockAccountsAtOnce(t.Context(), store, "ann", "shop", b.transfer("1", lose, noBankFault)), lease.ErrLost)
			b.wantBalances(t, nil)
		})
	}
}

// With one account on both sides, the second write would overwrite the first and create money.
func TestTransfer_RefusesTheSameAccountTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, b := memstore.New(), newBank()
		defer store.Close()
		if err := lockAccountsAtOnce(t.Context(), store, "ann", "ann", b.transfer("1", noBankFault, noBankFault)); err == nil {
			t.Error("the transfer has succeeded")
		}
		b.wantBalances(t, nil)
	})
}
