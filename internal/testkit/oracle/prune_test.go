package oracle

import (
	"flag"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

var historyCount = flag.Int("histories", 300, "number of random histories to check with and without their redundant acquires")

// An owner tries to acquire 60 times without a response, and is then seen to hold the lease, either after the
// previous grant's deadline or before it.
func TestCheckHistory_DecidesAfterAnOutage(t *testing.T) {
	seenAt := func(at time.Duration) error {
		ops := []Operation{{Name: "x", Kind: Acquire, Owner: "a", Token: 1, ValidFor: 10 * s, Result: Succeeded}}
		for i := range time.Duration(60) {
			ops = append(ops, Operation{Name: "x", Kind: Acquire, Owner: "b", Call: s + i, Return: Never, Result: Unknown})
		}
		return CheckHistory(append(ops, getOp("a", 1, 2*s, ""), getOp("b", 2, at, "")), 30*s)
	}
	if err := seenAt(11 * s); err != nil {
		t.Error(err)
	}
	if err := seenAt(9 * s); err == nil || !strings.Contains(err.Error(), "no order") {
		t.Errorf("got %v, want a linearizability violation", err)
	}
}

func TestWithoutRedundantAcquires_ChangesNoVerdict(t *testing.T) {
	rng, end := rand.New(rand.NewPCG(1, 2)), time.Now().Add(time.Hour)
	shortened := map[porcupine.CheckResult]int{}
	for range *historyCount {
		all := randomHistory(rng)
		for _, ops := range [][]Operation{all, withoutIrrelevant(all)} {
			fewer := withoutRedundantAcquires(ops)
			got, want := search(fewer, end), search(ops, end)
			if got != want {
				t.Fatalf("verdict %s with pruning, but %s without, for %q", got, want, ops)
			}
			if len(fewer) < len(ops) {
				shortened[got]++
			}
		}
	}
	t.Logf("verdicts of shortened histories: %v", shortened)
	if min(shortened[porcupine.Ok], shortened[porcupine.Illegal]) < *historyCount/10 {
		t.Error("one verdict is too rare for the test to be meaningful")
	}
}

// randomHistory returns some acquires of unknown outcome, and other operations whose tokens mostly increase.
func randomHistory(rng *rand.Rand) (ops []Operation) {
	below := func(n int) time.Duration { return time.Duration(rng.IntN(n)) * s }
	draw := func(kinds ...Kind) Operation {
		call := below(12)
		return Operation{Kind: oneOf(rng, kinds...), Owner: oneOf(rng, "a", "a", "a", "b"), Call: call, Return: call + below(5), ValidFor: below(8)}
	}
	for range 2 + rng.IntN(2) {
		o := draw(Acquire, Wait)
		o.Result, o.Call, o.Return = Unknown, o.Call/2, oneOf(rng, Never, Never, o.Return)
		ops = append(ops, o)
	}
	for range 1 + rng.IntN(4) {
		o := draw(Acquire, Acquire, Wait, Renew, Release, Get, Get, Put)
		o.Result, o.Token = oneOf(rng, Succeeded, Succeeded, Succeeded, Refused, Unknown), 1+uint64((o.Call+below(3))/(4*s))
		switch {
		case o.Kind == Acquire && o.Result == Refused:
			o.Owner, o.Token, o.HolderOwner, o.HolderToken = "c", 0, o.Owner, o.Token
		case o.Kind == Put, o.Kind == Get && rng.IntN(8) == 0:
			o.Data = "x"
		case o.Kind == Get && rng.IntN(4) == 0:
			o.Owner, o.Token = "", 0
		}
		ops = append(ops, o)
	}
	return ops
}

func oneOf[T any](rng *rand.Rand, all ...T) T { return all[rng.IntN(len(all))] }
