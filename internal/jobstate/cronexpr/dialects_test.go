package cronexpr

import (
	"strings"
	"testing"
	"time"
)

func TestParse_RejectsWhatItWouldMisread(t *testing.T) {
	for expression, want := range map[string]string{
		"0 9, 17 * * *":       `"0 9,17 * * *"`,
		"0 9 ,17 * * *":       `"0 9,17 * * *"`,
		"0 9 , 17 * * *":      `"0 9,17 * * *"`,
		"0, 30 9 * * *":       `"0,30 9 * * *"`,
		"0 0 1, 15 * *":       `"0 0 1,15 * *"`,
		"0 9 * * MON, FRI":    `"0 9 * * mon,fri"`,
		"0 0 9, 13, 17 * * ?": `"0 0 9,13,17 * * ?"`,
		"0 2 * * ? *":         "no year",
		"0 8 1 * ? *":         "no year",
		"0/15 * * * ? *":      "no year",
		"0 2 ? * * *":         "no year",
		"0 2 ? * 2-6 *":       "no year",
		"0 2 * * ? 2030":      "no year",
		"0 9-5 * * *":         "not 9-5",
		"0 0 1,28-3 * *":      "not 28-3",
		"0 15 10 ? * 6#3":     "such as FRI#3",
		"@every 1.5 5m":       `"1.5 5"`,
		"@every 1 5m":         `"1 5"`,
		"@every 1h 2\t30s":    `"2 30"`,
		"@every 1 .5h":        "a unit after each number",
		"@every 1. 5h":        "a unit after each number",
	} {
		if _, err := parse(expression, nil, time.LoadLocation); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", expression, err, want)
		}
	}
}

func TestParse_RejectsAmbiguousExpressionsUnlessStored(t *testing.T) {
	for expression, want := range map[string]string{
		"0 4 1-7 * */7":    "crontab requires both",
		"0 4 */2 * MON":    "crontab requires both",
		"0 0 8 1-7 * SAT":  "SAT#1",
		"0 0 8 8-14 * 2":   "TUE#2",
		"0 0 0 13 * FRI":   "Spring requires both",
		"0 8 1-7 * 6":      "SAT#1",
		"0 8 25-31 * fri":  "FRI#L",
		"0 0 8 1-7 * *":    "",
		"0 0 8 * * SAT#1":  "",
		"0 0 12 ? * 2-6":   "Sunday in Quartz",
		"*/90 * * * *":     "use @every",
		"0 0/48 * * *":     "use @every",
		"5/90 * * * *":     "use @every",
		"0-59/90 * * * *":  "use @every",
		"0 0 * * */14":     "use @every",
		"0 0 * * MON/2":    "@every 2w",
		"0 0 * * 1/2":      "@every 2w",
		"*-5 * * * *":      "*/5",
		"0 9 * * *-FRI":    "0-5",
		"@every 1M 15d":    "M means minutes",
		"@every 1M":        "M means minutes",
		"0 4 1,15 * MON":   "",
		"0 4 */2 * *":      "",
		"0 4 * * */2":      "",
		"0 4 */1 * 1":      "",
		"0 0 12 ? * FRI#3": "",
		"0 0 12 * * ?":     "",
		"0 0 12 ? * 0-4":   "",
		"0 0 12 ? * 6,0":   "",
		"0 0 9, * * *":     "",
		"*/60 */24 * * *":  "",
		"@every 1m":        "",
		"@EVERY 1M":        "",
		"@daily":           "",
	} {
		if _, err := Parse(expression, nil); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v, want %q", expression, err, want)
		}
		if OfStored(expression, nil) == nil {
			t.Errorf("%q has no times when a record stores it", expression)
		}
	}
}
