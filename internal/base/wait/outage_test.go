package wait

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Each outage is reported once, and only after it has lasted. The attempt at second 20 ends a short one.
func TestOutage_ShouldReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var outage Outage
		var got []int
		for second := range 200 {
			err := errors.New("connection refused")
			if second == 20 || second == 100 {
				err = nil
			}
			outage.Observe(err)
			if outage.ShouldReport() {
				got = append(got, second)
			}
			time.Sleep(time.Second)
		}
		if want := []int{51, 131}; !slices.Equal(got, want) {
			t.Errorf("reports at the seconds %v, want %v", got, want)
		}
	})
}
