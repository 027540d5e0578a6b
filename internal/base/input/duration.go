package input

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"
)

var (
	durationPart = regexp.MustCompile(`^(\d+\.?\d*|\.\d+)\s*(\pL+)\s*`)
	isoDuration  = regexp.MustCompile(`^P((?:[\d.]+[WD])*)(?:T((?:[\d.]+[HMS])+))?$`)
	bareNumber   = regexp.MustCompile(`^[+-]?[\d.]+$`)
	// commaBetweenParts matches the comma in "1 day, 12 hours", which cannot be part of a number.
	commaBetweenParts = regexp.MustCompile(`(\pL),[\s\pZ]+`)
	// ambiguousCapitalM matches an M, which means minutes in some tools and months in others. An M that follows hours or
	// precedes seconds can only mean minutes, and does not match.
	ambiguousCapitalM = regexp.MustCompile(`^[^hH]*[\d.]\s*M($|\s*[\d.]+\s*(?i:[wdh]|min|m($|\PL)))`)
)

// durationUnits lists the accepted spellings of each unit, and expresses the unit as a multiple of one that
// time.ParseDuration knows.
var durationUnits = []struct {
	names string
	unit  string
	times time.Duration
}{
	{"ns", "ns", 1},
	{"us µs μs", "us", 1},
	{"ms msec millis millisecond milliseconds", "ms", 1},
	{"s sec secs second seconds", "s", 1},
	{"m min mins minute minutes", "m", 1},
	{"h hr hrs hour hours", "h", 1},
	{"d day days", "h", 24},
	{"w week weeks", "h", 7 * 24},
}

// The errors of Duration are worded to follow a prefix such as `--ttl is "30", `.
var (
	errInvalidDuration = errors.New("want a duration in ms, s, m, h, d or w, such as 30s, 1h30m or 7d")
	errNoUnit          = errors.New("want a unit after the number, such as 30s, 500ms or 5m")
	errDecimalComma    = errors.New("want a decimal point and no comma, such as 1.5s or 1500ms")

	// ErrCapitalM and ErrList report text that has more than one meaning.
	ErrCapitalM = errors.New("want m for minutes or d for days, such as 5m or 30d: M could also mean months")
	ErrList     = errors.New("want one duration and not a list, with its largest unit first, such as 5m or 1h 30m")

	// ErrTooLong reports a duration that is spelled correctly, but overflows.
	ErrTooLong = errors.New("want a duration of less than 292 years")
)

// Duration parses everything that time.ParseDuration does, and also days of 24 hours, weeks, spelled-out units
// in any case, spaces ("1 hour 30 min", "1 day, 12 hours") and ISO 8601 ("PT30S"). It rejects ambiguous input:
// a number other than 0 without a unit, any other comma, a list ("1m, 5m"), and months.
func Duration(text string) (time.Duration, error) {
	text = Value(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	text = strings.Join(strings.Fields(commaBetweenParts.ReplaceAllString(text, "$1 ")), " ")
	switch iso := isoDuration.FindStringSubmatch(text); {
	case iso != nil:
		text = iso[1] + iso[2]
	case bareNumber.MatchString(text):
		return 0, errNoUnit
	case strings.Contains(text, ","):
		return 0, errDecimalComma
	case ambiguousCapitalM.MatchString(text):
		return 0, ErrCapitalM
	}
	text, negative := strings.CutPrefix(text, "-")
	total, err := sumDurationParts(strings.TrimSpace(strings.ToLower(text)))
	if negative {
		total = -total
	}
	return total, err
}

// sumDurationParts adds up the parts of text. A part after a space needs a smaller unit, or text is a list.
func sumDurationParts(text string) (total time.Duration, err error) {
	var unitBeforeSpace time.Duration // of the previous part; 0 if no space follows that
	for {
		part := durationPart.FindStringSubmatch(text)
		if part == nil {
			return 0, errInvalidDuration
		}
		d, err := parseInUnit(part[1], part[2])
		if err != nil {
			return 0, err
		}
		total += d
		if total < 0 {
			return 0, ErrTooLong
		}
		unit, _ := parseInUnit("1", part[2]) // the name is valid
		if unitBeforeSpace > 0 && unit >= unitBeforeSpace {
			return 0, ErrList
		}
		unitBeforeSpace = 0
		if strings.HasSuffix(part[0], " ") {
			unitBeforeSpace = unit
		}
		text = text[len(part[0]):]
		if text == "" {
			return total, nil
		}
	}
}

func parseInUnit(number, name string) (time.Duration, error) {
	for _, u := range durationUnits {
		if !strings.Contains(" "+u.names+" ", " "+name+" ") {
			continue
		}
		d, err := time.ParseDuration(number + u.unit)
		if err != nil || d > math.MaxInt64/u.times {
			return 0, ErrTooLong
		}
		return d * u.times, nil
	}
	return 0, errInvalidDuration
}
