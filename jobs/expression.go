package jobs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/netresearch/go-cron"

	"github.com/raftlease/raftlease/internal/base/input"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

// schedule is a parsed cron expression. Two schedules are the same if expression and zone are.
type schedule struct {
	// expression is in lower case, with single spaces. Records store it and replicas of all releases compare it, so any
	// further normalization would look like a changed schedule.
	expression string
	zone       string // empty for @every
	location   *time.Location
	next       lease.Schedule
	warning    string // why the expression may not mean what its author intended
}

// searchYears is the longest gap between two times of an expression: that of the fifth Monday of February.
const searchYears = 40

const (
	expressionSyntax = `[second] minute hour day month weekday, such as "30 2 * * *", or a descriptor such as "@daily"`
	zoneDatabaseHint = `this system has no time zone database: import _ "time/tzdata" in package main, or install tzdata`
)

var (
	// RobfigCompat gives an expression the times that it has in Kubernetes, and in the records of running clusters.
	cronParser = cron.MustNewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow |
		cron.Descriptor | cron.Extended | cron.RobfigCompat).WithMaxSearchYears(searchYears)

	zonePrefix = regexp.MustCompile(`^(?:CRON_)?TZ=(\S*)\s*`)

	errNoDate = errors.New("a date that exists")
)

// parseSchedule parses expression in zone, which may be nil, and adds its errors to faults.
func parseSchedule(expression string, zone *time.Location, faults *lease.Faults) schedule {
	s, err := newSchedule(expression, zone, time.LoadLocation)
	if err != nil {
		faults.Add("expression", expression, err.Error())
		return schedule{}
	}
	return s
}

// memoize makes s remember its last two results. Around a due time, the rules ask many times for that time and the next.
func memoize(s lease.Schedule) lease.Schedule {
	var mu sync.Mutex
	var known [2]struct{ after, next time.Time }
	return func(after time.Time) time.Time {
		after = after.Round(0) // schedules follow the wall clock
		mu.Lock()
		defer mu.Unlock()
		for _, k := range known {
			if !after.Before(k.after) && after.Before(k.next) {
				return k.next
			}
		}
		next := s(after)
		if !next.Equal(known[0].next) {
			known[1] = known[0]
		}
		known[0].after, known[0].next = after, next
		return next
	}
}

// parseRange is the jobrecord.Parser of this package.
func parseRange(g jobrecord.Range) lease.Schedule {
	zone, err := time.LoadLocation(g.Zone)
	if err != nil {
		return nil
	}
	return parseSchedule(g.Schedule, zone, new(lease.Faults)).next
}

// newSchedule parses expression in zone, which may be nil. The text of an error says what is allowed instead.
func newSchedule(expression string, zone *time.Location, loadZone func(string) (*time.Location, error)) (schedule, error) {
	text := strings.TrimSpace(expression)
	if match := zonePrefix.FindStringSubmatch(text); match != nil {
		named, err := loadZone(match[1])
		if err != nil {
			return schedule{}, fmt.Errorf("a time zone such as Europe/Berlin (%w)", explainZoneError(err, loadZone))
		}
		if zone != nil && zone.String() != named.String() {
			return schedule{}, fmt.Errorf("no time zone, because Zone is %v", zone)
		}
		text, zone = text[len(match[0]):], named
	}
	fields := strings.Fields(strings.ToLower(text))
	s := schedule{expression: strings.Join(fields, " "), location: cmp.Or(zone, time.UTC)}
	if len(fields) > 0 && fields[0] == "@every" {
		interval, err := input.Duration(strings.Join(fields[1:], ""))
		if err != nil || interval < time.Second || interval%time.Millisecond != 0 {
			return s, errors.New(`an interval of at least 1s in whole milliseconds, such as "@every 90s" or "@every 1d"`)
		}
		s.next, s.warning = lease.Every(interval), intervalAmbiguity(text)
		return s, nil
	}
	if err := checkMisreading(fields); err != nil {
		return s, err
	}
	parsed, err := cronParser.Parse(s.expression)
	if err != nil {
		return s, fmt.Errorf("%s (%w)", expressionSyntax, err)
	}
	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok { // a descriptor that needs the parser's own scheduler, such as @manual
		return s, errors.New(expressionSyntax)
	}
	if min(spec.Second, spec.Minute, spec.Hour) == 0 {
		return s, errNoDate // a field is a bare comma, and the search would visit every second of searchYears
	}
	s.zone = s.location.String()
	s.next, err = lease.InZone(s.location, spec.Next)
	if err != nil {
		return s, fmt.Errorf("%s (%w)", expressionSyntax, err)
	}
	if s.next(time.Now()).IsZero() {
		return s, errNoDate
	}
	s.warning = cmp.Or(localZoneWarning(s.location, loadZone), fieldAmbiguity(fields))
	return s, nil
}

// explainZoneError adds a hint to the error of loadZone if the cause is a missing zone database, as in an image that is
// built from scratch.
func explainZoneError(err error, loadZone func(string) (*time.Location, error)) error {
	if _, missing := loadZone("Europe/Berlin"); missing != nil {
		return fmt.Errorf("%w; %s", err, zoneDatabaseHint)
	}
	return err
}

// localZoneWarning returns a warning if zone is time.Local and the variable TZ names a zone that cannot be loaded.
// Package time then uses UTC without reporting an error.
func localZoneWarning(zone *time.Location, loadZone func(string) (*time.Location, error)) string {
	name := strings.TrimPrefix(os.Getenv("TZ"), ":")
	if zone != time.Local || name == "" || strings.HasPrefix(name, "/") {
		return ""
	}
	if _, err := loadZone(name); err != nil {
		return fmt.Sprintf("the local time zone is UTC, because TZ cannot be loaded (%v)", explainZoneError(err, loadZone))
	}
	return ""
}
