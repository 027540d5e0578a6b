package jobrecord

import (
	"bytes"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"
)

// cutRecent returns the recent results of an encoded record, and the record with one empty result in their place. They are most of a
// record, every replica decodes them after every change, and encoding/json takes several times as long.
//
// This is only a shortcut. Unless the list is exactly as Encode writes it, and has no escaped text, cutRecent returns nil and data.
func cutRecent(data []byte) (recent []Result, rest []byte) {
	_, list, found := bytes.Cut(data, []byte(`,"recent":[`))
	if !found {
		return nil, data
	}
	s, results := resultScanner{rest: list}, make([]Result, 0, MaxRecent)
	for more := true; more && !s.failed; more = s.skip(",") {
		results = append(results, s.scanResult())
	}
	if s.failed || !bytes.HasPrefix(s.rest, []byte("]")) {
		return nil, data
	}
	return slices.Clone(results), slices.Concat(data[:len(data)-len(list)], []byte("{}"), s.rest)
}

// resultScanner reads results whose fields are in the order of their declaration. Each method that takes a key returns
// the zero value if another field is next.
type resultScanner struct {
	rest   []byte
	failed bool
}

func (s *resultScanner) scanResult() Result {
	o := Result{
		Outcome:     string(s.scanText(`{"outcome":"`)),
		Error:       string(s.scanText(`,"error":"`)),
		ScheduledAt: s.scanTime(`,"scheduledAt":"`),
		Manual:      s.skip(`,"manual":true`),
		Through:     s.scanTime(`,"through":"`),
		Times:       int(s.scanNumber(`,"times":`, 31)),
		Shard:       string(s.scanText(`,"shard":"`)),
		Version:     string(s.scanText(`,"version":"`)),
		Attempt:     int(s.scanNumber(`,"attempt":`, 31)),
		Replica:     string(s.scanText(`,"replica":"`)),
		Token:       s.scanNumber(`,"token":`, 64),
		Started:     s.scanTime(`,"started":"`),
		Ended:       s.scanTime(`,"ended":"`),
	}
	s.require(o.Outcome != "" && s.skip("}"))
	return o
}

func (s *resultScanner) require(ok bool) { s.failed = s.failed || !ok }

func (s *resultScanner) skip(text string) (found bool) {
	s.rest, found = bytes.CutPrefix(s.rest, []byte(text))
	return found
}

func (s *resultScanner) scanText(key string) (text []byte) {
	found := s.skip(key)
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
	found := s.skip(key)
	if !found {
		return 0
	}
	length := max(slices.IndexFunc(s.rest, func(c byte) bool { return c < '0' || c > '9' }), 0)
	n, err := strconv.ParseUint(string(s.rest[:length]), 10, bits)
	s.require(err == nil && s.rest[0] != '0')
	s.rest = s.rest[length:]
	return n
}
