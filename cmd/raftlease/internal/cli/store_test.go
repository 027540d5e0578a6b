package cli

import (
	"io"
	"log"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Under cron, any output of "run --once" becomes a mail, even if the run succeeds.
func TestOpenTable_QuietListenLogsNoFailure(t *testing.T) {
	noServer := "postgres://app@/app?host=" + url.QueryEscape(t.TempDir())
	defer log.SetOutput(log.Writer())
	for quiet, wantLines := range map[bool]int{false: 1, true: 0} {
		var logged strings.Builder
		log.SetOutput(&logged) // the default slog handler writes there
		synctest.Test(t, func(t *testing.T) {
			c := &Invocation{Log: io.Discard, StoreURL: noServer, Table: "raftlease", Timeout: DefaultTimeout, QuietListen: quiet}
			table, err := c.OpenTable()
			if err != nil {
				t.Fatal(err)
			}
			defer table.Close()
			_, stopWaiting := table.Released("job")
			defer stopWaiting()
			time.Sleep(2 * time.Minute)
		})
		if got := strings.Count(logged.String(), "cannot listen for releases"); got != wantLines {
			t.Errorf("QuietListen is %t: %d lines about Listen, want %d: %s", quiet, got, wantLines, &logged)
		}
	}
}
