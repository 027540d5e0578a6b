package jobs

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

func TestScheduler_AdmitsByClassAndThenByArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScheduler(1)
		leave := s.admit(t.Context(), ordinaryCall)
		var order []int
		for i, class := range []callClass{ordinaryCall, outcomeCall, followUpCall, ordinaryCall, startCall, outcomeCall, pollCall} {
			go s.call(t.Context(), class, func(context.Context) error {
				order = append(order, i)
				return nil
			})
			synctest.Wait()
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if s.admit(ended, pollCall) != nil {
			t.Error("a call was admitted above the limit")
		}
		leave()
		leave() // must not free a second permit
		synctest.Wait()
		if want := []int{6, 4, 1, 5, 2, 0, 3}; !slices.Equal(order, want) || s.gate.free != 1 {
			t.Errorf("order %v and %d free permits, want %v and 1", order, s.gate.free, want)
		}
	})
}
