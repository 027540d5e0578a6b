package cronexpr

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"
)

const zoneDatabaseHint = `this system has no time zone database: import _ "time/tzdata" in package main, or install tzdata`

var (
	zonePrefix = regexp.MustCompile(`^(?:CRON_)?TZ=(\S*)\s*`)
	// zoneSuffix matches a zone after the fields, where Ruby's schedulers have it. It includes the common abbreviations, so
	// that their error is about the zone and not about a field.
	zoneSuffix = regexp.MustCompile(`\s+(UTC|GMT|[ECMP][SD]T|[CEW]ES?T|[A-Za-z]{2,}/[A-Za-z][\w/+-]+)$`)
	// nameOfUTC also matches the POSIX forms, such as UTC0, which the zone database lacks.
	nameOfUTC = regexp.MustCompile(`(?i)^(Etc/)?(UTC|GMT)([+-]?0+(:00)*)?$`)
)

// cutZone returns expression without the time zone that stands before or after its fields, and the zone in which to evaluate
// it. given is the zone of the job's options, and may be nil.
func cutZone(expression string, given *time.Location, loadZone func(string) (*time.Location, error)) (string, *time.Location, error) {
	text := strings.TrimSpace(expression)
	before, after := zonePrefix.FindStringSubmatch(text), zoneSuffix.FindStringSubmatch(text)
	var name string
	switch {
	case before != nil && after != nil:
		return "", nil, errors.New("one time zone, either before or after the fields")
	case before != nil:
		text, name = strings.TrimPrefix(text, before[0]), before[1]
	case after != nil:
		text, name = strings.TrimSuffix(text, after[0]), after[1]
	default:
		return text, given, nil
	}
	if name == "" { // a script has probably expanded an unset variable, and package time would take that for UTC
		return "", nil, errors.New("a time zone after TZ=, such as Europe/Berlin or UTC")
	}
	named, err := loadZone(name)
	if err != nil && nameOfUTC.MatchString(name) {
		named, err = time.UTC, nil
	}
	if err != nil {
		return "", nil, fmt.Errorf("a time zone such as Europe/Berlin (%w)", explainZoneError(err, loadZone))
	}
	if given != nil && given.String() != named.String() {
		return "", nil, fmt.Errorf("no time zone, because Zone is %v", given)
	}
	return text, named, nil
}

// explainZoneError adds a hint to the error of loadZone if the cause is a missing zone database, as in an image that is
// built from scratch.
func explainZoneError(err error, loadZone func(string) (*time.Location, error)) error {
	if _, missing := loadZone("Europe/Berlin"); missing != nil {
		return fmt.Errorf("%w; %s", err, zoneDatabaseHint)
	}
	return err
}

// abbreviationAmbiguity returns an explanation for the two abbreviations that the zone database knows without the daylight
// saving time that most of their users have. The machine's own zone is what its clock shows.
func abbreviationAmbiguity(zone *time.Location) string {
	name := strings.ToUpper(zone.String()) // some file systems ignore the case
	if zone != time.Local && (name == "EST" || name == "MST") {
		return name + " has no daylight saving time; name a place, such as America/New_York, America/Denver or America/Phoenix"
	}
	return ""
}

// localZoneAmbiguity returns an explanation if zone is time.Local and the variable TZ names a zone that cannot be loaded.
// Package time then uses UTC without reporting an error.
func localZoneAmbiguity(zone *time.Location, loadZone func(string) (*time.Location, error)) string {
	name := strings.TrimPrefix(os.Getenv("TZ"), ":")
	meansUTC := name == "" || nameOfUTC.MatchString(name)
	if zone != time.Local || meansUTC || strings.HasPrefix(name, "/") {
		return ""
	}
	if _, err := loadZone(name); err != nil {
		return fmt.Sprintf("the local time zone is UTC, because TZ cannot be loaded (%v)", explainZoneError(err, loadZone))
	}
	return ""
}
