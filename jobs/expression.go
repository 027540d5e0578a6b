package jobs

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/raftlease/raftlease/lease"
)

// schedule is a parsed cron expression. Two schedules are the same if expression and zone are.
type schedule struct {
	expression string // in lower case, with single spaces
	zone       string // empty for @every
	location   *time.Location
	next       lease.Schedule
	warning    string // why the expression may not mean what its author intended
}

var (
	cronParser    = cron.NewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)
	zonePrefix    = regexp.MustCompile(`^(?:CRON_)?TZ=(\S*)\s*`)
	rangeToSunday = regexp.MustCompile(`^(?:(\w+)-)?7(?:/(\d+))?$`)
)

// parseSchedule parses expression in zone, which may be nil, and adds its errors to faults.
func parseSchedule(expression string, zone *time.Location, faults *lease.Faults) schedule {
	reject := func(allowed string) schedule {
		faults.Add("expression", expression, allowed)
		return schedule{}
	}
	text := strings.TrimSpace(expression)
	if match := zonePrefix.FindStringSubmatch(text); match != nil {
		named, err := time.LoadLocation(match[1])
		if err != nil {
			return reject(fmt.Sprintf("a time zone such as Europe/Berlin (%v)", err))
		}
		if zone != nil && zone.String() != named.String() {
			return reject(fmt.Sprintf("no time zone, because Zone is %v", zone))
		}
		text, zone = text[len(match[0]):], named
	}
	fields := strings.Fields(strings.ToLower(text))
	s := schedule{expression: strings.Join(fields, " "), location: cmp.Or(zone, time.UTC)}
	if len(fields) > 0 && fields[0] == "@every" {
		interval, err := time.ParseDuration(strings.Join(fields[1:], ""))
		if err != nil || interval < time.Second || interval%time.Millisecond != 0 {
			return reject(`an interval of at least 1s in whole milliseconds, such as "@every 90s"`)
		}
		s.next = lease.Every(interval)
		return s
	}
	if len(fields) >= 5 {
		fields[len(fields)-1] = rewriteSunday(fields[len(fields)-1])
	}
	parsed, err := cronParser.Parse(strings.Join(fields, " "))
	if err == nil {
		s.zone = s.location.String()
		s.next, err = lease.InZone(s.location, parsed.Next)
	}
	if err != nil {
		return reject(fmt.Sprintf(`[second] minute hour day month weekday, such as "30 2 * * *", or a descriptor such as "@daily" (%v)`, err))
	}
	if s.next(time.Now()).IsZero() {
		return reject("a date that exists")
	}
	return s
}

// rewriteSunday replaces the weekday 7, which crontab accepts and the parser does not, by 0.
func rewriteSunday(weekdays string) string {
	items := strings.Split(weekdays, ",")
	for i, item := range items {
		match := rangeToSunday.FindStringSubmatch(item)
		if match == nil {
			continue
		}
		first, err := strconv.Atoi(cmp.Or(match[1], "7"))
		step, _ := strconv.Atoi(cmp.Or(match[2], "1"))
		switch {
		case err != nil || step < 1: // the parser reports it
		case first == 7:
			items[i] = "0"
		case (7-first)%step == 0:
			items[i] = fmt.Sprintf("%d-6/%d,0", first, step)
		default:
			items[i] = fmt.Sprintf("%d-6/%d", first, step)
		}
	}
	return strings.Join(items, ",")
}
