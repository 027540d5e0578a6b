package renewal

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestSchedule_CallsOnceAndNeverEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Schedule
		var calls sync.WaitGroup
		for i := range 1000 {
			time.Sleep(7 * time.Microsecond)
			d, added := time.Duration(i%50)*333*time.Microsecond, time.Now()
			calls.Add(1)
			s.After(d, func() {
				defer calls.Done()
				if took := time.Since(added); took < d || took > d+time.Millisecond {
					t.Errorf("called after %v, want %v or up to 1 ms later", took, d)
				}
			})
		}
		calls.Wait()
		if len(s.batches) > 0 {
			t.Errorf("%d batches remain", len(s.batches))
		}
	})
}

func TestSchedule_RunsALongBatchInOrderWhileItProgresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Schedule
		var got, want []int
		var calls sync.WaitGroup
		for i := range 100 {
			want = append(want, i)
			calls.Add(1)
			s.After(time.Second, func() {
				defer calls.Done()
				time.Sleep(time.Millisecond)
				got = append(got, i)
			})
		}
		began := time.Now()
		calls.Wait()
		if took := time.Since(began); !slices.Equal(got, want) || took != 1100*time.Millisecond {
			t.Errorf("calls %v in %v, want one after the other", got, took)
		}
	})
}

func TestSchedule_BlockedFunctionsDoNotHoldUpOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Schedule
		var started sync.WaitGroup
		unblock := make(chan struct{})
		defer close(unblock)
		for i := range 100 {
			started.Add(1)
			s.After(time.Second, func() {
				started.Done()
				if i%2 == 1 {
					<-unblock
				}
			})
		}
		began := time.Now()
		started.Wait()
		if late := time.Since(began) - time.Second; late > 10*time.Millisecond {
			t.Errorf("the last function started %v late", late)
		}
	})
}
