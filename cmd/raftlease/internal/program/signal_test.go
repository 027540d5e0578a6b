package program

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// After a signal, a command that is still waiting for the lease exits without waiting for the release, which may take 5
// s. A command whose program has started does not exit early.
func TestProgram_AbandonsTheWait(t *testing.T) {
	for _, started := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := &Program{started: started, Stderr: io.Discard}
			began, exited := time.Now(), false
			p.AbandonWait(t.Context(), func() { exited = true })
			if d := time.Since(began); exited == started || d >= 5*time.Second {
				t.Errorf("with a started program: %t, exited: %t, after %v", started, exited, d)
			}
		})
	}
}
