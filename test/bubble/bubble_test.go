package bubble

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Under the race detector of Go 1.26 this ends a process with two processors at once.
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
