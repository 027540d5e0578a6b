package logqueue

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A logger that cannot keep up receives some of the lines, and one warning for each gap.
func TestQueue_SlowLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &strings.Builder{}
		h, q := New(slog.New(slog.NewTextHandler(slowWriter{log}, nil)))
		const all = 8 * maxLines
		for range all {
			h.Info("something")
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Hour) // until the queue is empty
		q.Flush()
		missing := 0
		got := slices.Collect(strings.Lines(log.String()))
		for _, line := range got {
			if strings.Contains(line, "log lines dropped") {
				missing++
			}
		}
		if len(got) < all/2 || missing == 0 || missing > all/maxLines {
			t.Errorf("%d of %d lines arrived, of which %d warn of dropped lines", len(got), all, missing)
		}
	})
}

// slowWriter takes 2 ms for each line.
type slowWriter struct{ lines *strings.Builder }

func (s slowWriter) Write(line []byte) (int, error) {
	time.Sleep(2 * time.Millisecond)
	return s.lines.Write(line)
}

// raft leaves the formatting of some values to its logger.
func TestQueue_FormatsForSlog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &strings.Builder{}
		h, q := New(slog.New(slog.NewTextHandler(log, nil)))
		h.Info("snapshot", "received", hclog.Fmt("%d / %d", 1, 2))
		q.Flush()
		if got := log.String(); !strings.HasSuffix(got, ` received="1 / 2"`+"\n") {
			t.Errorf("logged %q", got)
		}
	})
}
