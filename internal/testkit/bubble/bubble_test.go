package bubble

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// With the race detector of Go 1.26 and two processors, this test crashes the process immediately.
func TestBubble_ManyTimersAtOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 30_000 {
					<-time.NewTimer(0).C
				}
			})
		}
		wg.Wait()
	})
}
