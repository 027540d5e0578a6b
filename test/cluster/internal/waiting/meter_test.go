package waiting

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitMeter_AddsUpWaitsUntilAGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m waitMeter
		for _, granted := range []bool{false, false, true, false, true} {
			first, second := m.beginWait(), m.beginWait()
			time.Sleep(time.Second)
			first(false)
			second(granted)
			time.Sleep(time.Minute) // without waiters
		}
		if m.longest != 3*time.Second {
			t.Errorf("the longest wait is %v, want 3s", m.longest)
		}
	})
}
