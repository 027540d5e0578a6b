package text

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLog_KeepsTheFirstLinesInOrderWhileBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read, write := io.Pipe()
		log := NewLog(write)
		var want strings.Builder
		for i := range maxPendingLines + 10 {
			began := time.Now()
			fmt.Fprintln(log, i)
			if took := time.Since(began); took > time.Second {
				t.Fatalf("write %d took %v", i, took)
			}
			if i < maxPendingLines {
				fmt.Fprintln(&want, i)
			}
		}
		time.AfterFunc(time.Second, func() {
			fmt.Fprintln(log, "again")
			write.Close()
		})
		if got, _ := io.ReadAll(read); string(got) != want.String()+"again\n" {
			t.Errorf("the log has %q", got)
		}
	})
}
