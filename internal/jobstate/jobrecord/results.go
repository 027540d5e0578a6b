package jobrecord

import (
	"bytes"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"
)

// The adjacent fields of an encoded record that have results.
const (
	currentKey     = `,"current":`
	lastSuccessKey = `,"lastSuccess":`
	lastFailureKey = `,"lastFailure":`
	recentKey      = `,"recent":[`
)

// results has the values of those fields.
type results struct {
	current, lastSuccess, lastFailure *Result
	recent                            []Result
}

// cutResults returns the results of an encoded record, and the record with one empty recent result in their place. They are most of a
// record, every replica decodes them after every change, and encoding/json takes several times as long.
//
// This is only a shortcut. Unless they are exactly as Encode writes them, and have no escaped text, cutResults returns nil and data.
func cutResults(data []byte) (_ *results, rest []byte) {
	before := data
	for _, key := range []string{recentKey, lastFailureKey, lastSuccessKey, currentKey} {
		before, _, _ = bytes.Cut(before, []byte(key))
	}
	s, recent := resultScanner{rest: data[len(before):]}, make([]Result, 0, MaxRecent)
	found := &results{current: s.scanField(currentKey), lastSuccess: s.scanField(lastSuccessKey), lastFailure: s.scanField(lastFailureKey)}
	s.require(s.skip(recentKey))
	for more := true; more && !s.failed; more = s.skip(",") {
		recent = append(recent, s.scanResult())
	}
	if s.failed || !bytes.HasPrefix(s.rest, []byte("]")) {
		return nil, data
	}
	found.recent = append(found.recent, recent...) // without spare capacity, because a runner keeps thousands of records
	return found, slices.Concat(before, []byte(recentKey+"{}"), s.rest)
}

// restore puts the results into r, which was decoded from the rest. It returns false if they were not the only ones of r.
func (found *results) restore(r *Record) bool {
	ok := r.Current == nil && r.LastSuccess == nil && r.LastFailure == nil && slices.Equal(r.Recent, []Result{{}})
	r.Current, r.LastSuccess, r.LastFailure, r.Recent = found.current, found.lastSuccess, found.lastFailure, found.recent
	return ok
}

// resultScanner reads results whose fields are in the order of their declaration. Each method that takes a key returns
// the zero value if another field is next.
type resultScanner struct {
	rest      []byte
	separator string // before the next field of a result
	failed    bool
}

func (s *resultScanner) scanField(key string) *Result {
	found := s.skip(key)
	if !found {
		return nil
	}
	return new(s.scanResult())
}

func (s *resultScanner) scanResult() Result {
	s.require(s.skip("{"))
	s.separator = ""
	o := Result{
		Outcome:     string(s.scanText(`"outcome":"`)),
		Error:       string(s.scanText(`"error":"`)),
		ScheduledAt: s.scanTime(`"scheduledAt":"`),
		Manual:      s.skipKey(`"manual":true`),
		Through:     s.scanTime(`"through":"`),
		Times:       int(s.scanNumber(`"times":`, 31)),
		Shard:       string(s.scanText(`"shard":"`)),
		Version:     string(s.scanText(`"version":"`)),
		Attempt:     int(s.scanNumber(`"attempt":`, 31)),
		Replica:     string(s.scanText(`"replica":"`)),
		Token:       s.scanNumber(`"token":`, 64),
		Started:     s.scanTime(`"started":"`),
		Ended:       s.scanTime(`"ended":"`),
	}
	s.require(s.skip("}"))
	return o
}

func (s *resultScanner) require(ok bool) { s.failed = s.failed || !ok }

func (s *resultScanner) skip(text string) (found bool) {
	s.rest, found = bytes.CutPrefix(s.rest, []byte(text))
	return found
}

func (s *resultScanner) skipKey(key string) bool {
	rest, separated := bytes.CutPrefix(s.rest, []byte(s.separator))
	rest, found := bytes.CutPrefix(rest, []byte(key))
	if separated && found {
		s.rest, s.separator = rest, ","
	}
	return separated && found
}

func (s *resultScanner) scanText(key string) (text []byte) {
	found := s.skipKey(key)
	if found {
		text, s.rest, found = bytes.Cut(s.rest, []byte(`"`))
		s.require(found && utf8.Valid(text) && !slices.ContainsFunc(text, func(c byte) bool { return c < ' ' || c == '\\' }))
	}
	return text
}

func (s *resultScanner) scanTime(key string) (t time.Time) {
	text := s.scanText(key)
	if text != nil {
		s.require(t.UnmarshalText(text) == nil)
	}
	return t
}

func (s *resultScanner) scanNumber(key string, bits int) uint64 {
	found := s.skipKey(key)
	if !found {
		return 0
	}
	length := max(slices.IndexFunc(s.rest, func(c byte) bool { return c < '0' || c > '9' }), 0)
	n, err := strconv.ParseUint(string(s.rest[:length]), 10, bits)
	s.require(err == nil && s.rest[0] != '0')
	s.rest = s.rest[length:]
	return n
}
