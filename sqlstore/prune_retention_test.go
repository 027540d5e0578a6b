package sqlstore

import (
	"bytes"
	"context"
	"database/sql/driver"
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestPruneCursor_TimeUntilDue(t *testing.T) {
	const now = 10_000_000
	for name, c := range map[string]struct {
		cursor     pruneCursor
		rest, want time.Duration
	}{
		"no pass yet":                     {pruneCursor{}, time.Hour, 0},
		"another store is at work":        {pruneCursor{exists: true, After: "x", At: now - 1000}, 0, passTakeover - time.Second},
		"that store has stopped":          {pruneCursor{exists: true, After: "x", At: now - passTakeover.Milliseconds()}, time.Hour, 0},
		"another store has made the pass": {pruneCursor{exists: true, At: now - 60_000}, time.Hour, 59 * time.Minute},
		"a start beside a large table":    {pruneCursor{exists: true, At: now, Kept: 1_000_000}, 0, 1000 * time.Second},
		"the clock was set back":          {pruneCursor{exists: true, At: 2 * now}, time.Hour, 0},
	} {
		if got := c.cursor.timeUntilDue(now, c.rest); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestRetention_WarnsOnceAndKeepsTrying(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	synctest.Test(t, func(t *testing.T) {
		deletions := 0
		db := &fakeDB{reply: func(_ context.Context, text string, _ []driver.NamedValue) response {
			switch {
			case strings.HasPrefix(text, "DELETE"):
				deletions++
				return response{err: sqlState("42501")}
			case strings.Contains(text, "ORDER BY"):
				return oneRowOf("order/1", int64(1))
			case strings.Contains(text, "LEFT JOIN"):
				return noRows
			}
			return oneRowOf(int64(1))
		}}
		s := db.newStore(t, Postgres, Config{Retention: time.Hour})
		time.Sleep(24 * time.Hour)
		s.Close()
		if strings.Count(log.String(), "GRANT DELETE ON") != 1 || deletions < 80 || deletions > 110 {
			t.Errorf("%d attempts in a day, want about one in 15 minutes and one warning: %s", deletions, &log)
		}
	})
}

func TestRetention_LogsEachLastingFailureOnce(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	reset := response{err: errors.New("connection reset")}
	for _, c := range []struct {
		statement string // how the failing statements begin
		response  response
		lasts     time.Duration
		cause     string // "" if nothing is to be logged
	}{
		{"", reset, 30 * time.Second, ""},
		{"", response{err: sqlState("42P01")}, 30 * time.Second, ""},
		{"", response{err: sqlState("42P01")}, time.Hour, "42P01"},
		{"DELETE", reset, time.Hour, "connection reset"},
		{"DELETE", response{err: sqlState("55P03")}, time.Hour, "55P03"},
		{"DELETE", noRows, time.Hour, "keeps the rows"},
		{"INSERT", noRows, time.Hour, "does not change the row"},
	} {
		var log bytes.Buffer
		slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
		synctest.Test(t, func(t *testing.T) {
			const period = 70 * time.Minute // the failure ends, and returns after this time
			began := time.Now()
			db := &fakeDB{reply: func(ctx context.Context, text string, _ []driver.NamedValue) response {
				switch {
				case time.Since(began)%period < c.lasts && strings.HasPrefix(text, c.statement):
					return respondAfter(time.Second, c.response)(ctx)
				case strings.Contains(text, "ORDER BY"):
					return oneRowOf("order/1", int64(1))
				case strings.Contains(text, "LEFT JOIN"):
					return noRows
				}
				return oneRowOf(int64(1))
			}}
			s := db.newStore(t, Postgres, Config{Retention: time.Minute, Timeout: 20 * time.Second})
			time.Sleep(2 * period)
			s.Close()
		})
		if (c.cause == "" && log.Len() > 0) || (c.cause != "" && !regexp.MustCompile(`^(.*`+c.cause+`.*\n){2}$`).Match(log.Bytes())) {
			t.Errorf("%+v, twice: the log is:\n%s", c, &log)
		}
	}
}
