package state_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// Each operand must stay in the same Command field, because that choice is part of the log format.
func TestOperands_KeepTheirFields(t *testing.T) {
	type operands struct {
		minNextToken, groupSize uint64
		waited                  string
		handoverTarget          string
	}
	acquire := state.Command{Kind: state.KindAcquire}
	release := state.Command{Kind: state.KindRelease, Token: 7}
	put := state.Command{Kind: state.KindPut, Token: 7, Data: []byte("1s")}
	for name, tc := range map[string]struct {
		built, stored state.Command
		want          operands
	}{
		"epoch":    {state.NewEpoch(9), state.Command{Kind: state.KindEpoch, Token: 9}, operands{minNextToken: 9}},
		"together": {state.NewTogether(3), state.Command{Kind: state.KindTogether, Token: 3}, operands{groupSize: 3}},
		"acquire after a wait": {
			acquire.WithWaited(1500 * time.Millisecond),
			state.Command{Kind: state.KindAcquire, Data: []byte("1.5s")},
			operands{waited: "1.5s"},
		},
		"handover": {
			release.WithHandoverTarget("1s"),
			state.Command{Kind: state.KindRelease, Token: 7, Data: []byte("1s")},
			operands{handoverTarget: "1s"},
		},
		"acquire without a wait": {acquire.WithWaited(0), acquire, operands{}},
		"another kind":           {put, put, operands{}},
	} {
		if !reflect.DeepEqual(tc.built, tc.stored) {
			t.Errorf("%s: built %+v, want %+v", name, tc.built, tc.stored)
		}
		c := tc.stored
		if got := (operands{c.MinNextToken(), c.GroupSize(), c.WaitedText(), c.HandoverTarget()}); got != tc.want {
			t.Errorf("%s: operands are %+v, want %+v", name, got, tc.want)
		}
	}
}
