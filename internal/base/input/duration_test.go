package input

import (
	"errors"
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	const day = 24 * time.Hour
	for want, texts := range map[time.Duration][]string{
		0:                {"0", "0s", "0d"},
		30 * time.Second: {"30s", "30 s", "30S", "30sec", " 30 seconds\r\n", `"30s"`, "0.5m", ".5 min", "PT30S", "30\u00a0s"},
		90 * time.Minute: {"1h30m", "1h 30m", "1H30M", "1 hour 30 minutes", "1.5h", "PT1H30M", "PT90M", "30m1h", "45m45m", "89M 60S", "89M60000ms"},
		36 * time.Hour:   {"1.5d", "1d12h", "12h1d", "1 day 12 hours", "1 day, 12 hours", "P1DT12H"},
		14 * day:         {"14d", "2w", "2 Weeks", "P2W"},
		-day:             {"-1d", "-24h"},
	} {
		for _, text := range texts {
			if got, err := Duration(text); got != want || err != nil {
				t.Errorf("Duration(%q) = %v, %v, want %v", text, got, err, want)
			}
		}
	}
}

func TestDuration_Rejects(t *testing.T) {
	for want, texts := range map[error][]string{
		errInvalidDuration: {"", "s", "P", "1 month", "1y", "1h30", "1:30", "1 2s", "--1s", "1d-1h"},
		errNoUnit:          {"30", "1.5", "-1"},
		errDecimalComma:    {"1,5s", "1,500ms", "1, 5s", "1 day, 1,5 hours"},
		ErrCapitalM:        {"1M", "3 M", "P1M", "1M 15d", "1M, 15d", "1M15d", "1M\u00a02 Weeks", "1M 12h", "1M 30m", "P1M15D"},
		ErrList:            {"1m, 5m, 15m", "10s, 1m, 1h", "1m 5m", "15 min, 5 minutes", "1h 30m, 2h"},
		ErrTooLong:         {"200000d", "100000d 100000d", "9999999999999999999s"},
	} {
		for _, text := range texts {
			if got, err := Duration(text); !errors.Is(err, want) {
				t.Errorf("Duration(%q) = %v, %v, want %v", text, got, err, want)
			}
		}
	}
}
