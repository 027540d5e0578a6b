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
		for i := range 2000 {
			want = append(want, i)
			calls.Add(1)
			s.After(time.Second, func() {
				defer calls.Done()
				time.Sleep(50 * time.Microsecond)
				got = append(got, i)
			})
		}
		began := time.Now()
		calls.Wait()
		if took := time.Since(began); !slices.Equal(got, want) || took != 1100*time.Millisecond {
			t.Errorf("%d calls in %v, want one after the other", len(got), took)
		}
	})
}

func TestSchedule_SlowFunctionsDoNotHoldUpOthers(t *testing.T) {
	for _, slow := range []time.Duration{time.Millisecond, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var s Schedule
			var calls sync.WaitGroup
			due := time.Now().Add(time.Second)
			for i := range 200 {
				calls.Add(1)
				s.After(time.Second, func() {
					defer calls.Done()
					if late := time.Since(due); late > 10*time.Millisecond {
						t.Errorf("function %d started %v late", i, late)
					}
					if i >= 100 {
						time.Sleep(slow)
					}
				})
			}
			calls.Wait()
		})
	}
}
