package leasetest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/raftlease/raftlease/lease"
)

const vectorsFile = "../../clients/vectors.json"

var update = flag.Bool("vectors.update", false, "write "+vectorsFile)

// ownPart is what the names of a case begin with; clients put something of their own for the #.
var ownPart = regexp.MustCompile("^[0-9a-f]{8}/00/")

// vector is a case as clients in other languages can be asked it: what was called, and what
// a sound store answered.
type vector struct {
	Case  string       `json:"case"`
	Steps []vectorStep `json:"steps"`
}

// vectorStep is one call. Tokens are those of the recorded store: the client's own differ, and
// rise as these do. A token that no step gave is sent as it is.
type vectorStep struct {
	Call  string `json:"call"` // acquire, renew, release
	Name  string `json:"name"`
	Owner string `json:"owner"`
	Token uint64 `json:"token,omitempty"` // renew, release
	TTL   int64  `json:"ttl,omitempty"`   // milliseconds; acquire, renew

	// What comes of it: a token for an acquire that is granted, true for one that was done,
	// false for a refusal, or the fields that are invalid.
	Want any `json:"want"`
	// After is a pause before the call, in milliseconds, for something to expire. The answer may
	// still be another one then: pause and call again until it is that one.
	After int64 `json:"after,omitempty"`
}

// same reports whether s is the call that t was.
func (s vectorStep) same(t vectorStep) bool {
	return s.Call == t.Call && s.Name == t.Name && s.Owner == t.Owner && s.Token == t.Token && s.TTL == t.TTL
}

// transcript is a lease.Store and nothing more that writes down its calls, which come one
// after the other.
type transcript struct {
	lease.Store
	last  time.Time
	steps []vectorStep
}

// add writes a call down, unless it cannot be told in JSON or its caller gave up.
func (r *transcript) add(s vectorStep, ttl time.Duration, done any, err error) {
	var bad *lease.InvalidError
	switch s.TTL = ttl.Milliseconds(); {
	case errors.As(err, &bad):
		var fields []string
		for _, f := range bad.Faults {
			fields = append(fields, f.Field)
		}
		s.Want = fields
	case errors.Is(err, lease.ErrHeld), errors.Is(err, lease.ErrLost):
		s.Want = false
	case err != nil:
		return
	default:
		s.Want = done
	}
	if !utf8.ValidString(s.Name+s.Owner) || len(s.Name+s.Owner) > 1000 || s.Token > 1<<53 || ttl < 0 || ttl > time.Hour || ttl%time.Millisecond != 0 {
		return
	}
	now := time.Now()
	if !r.last.IsZero() {
		s.After = now.Sub(r.last).Milliseconds()
	}
	r.last = now
	// Of one that was repeated until it was granted, only the end counts.
	if n := len(r.steps); s.After > 0 && n > 0 && r.steps[n-1].same(s) && r.steps[n-1].Want == false {
		s.After += r.steps[n-1].After
		r.steps = r.steps[:n-1]
	}
	r.steps = append(r.steps, s)
}

func (r *transcript) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	g, err := r.Store.Acquire(ctx, name, owner, ttl)
	r.add(vectorStep{Call: "acquire", Name: name, Owner: owner}, ttl, g.Token, err)
	return g, err
}

func (r *transcript) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	next, err := r.Store.Renew(ctx, g, ttl)
	r.add(vectorStep{Call: "renew", Name: g.Name, Owner: g.Owner, Token: g.Token}, ttl, true, err)
	return next, err
}

func (r *transcript) Release(ctx context.Context, g lease.Grant) error {
	err := r.Store.Release(ctx, g)
	r.add(vectorStep{Call: "release", Name: g.Name, Owner: g.Owner, Token: g.Token}, 0, true, err)
	return err
}

// alikeInTurn is for vectors what nameCases do at once.
func alikeInTurn(e *env) {
	for _, s := range alike() {
		e.acquire(e.store(0), e.name(s), s, e.long)
	}
}

// The vectors of clients in other languages are the cases of today whose calls come one after
// the other. test/external/clients runs them.
func TestVectors(t *testing.T) {
	var all []vector
	names := []one{{"G8 names and owners are compared byte by byte", 0, alikeInTurn}}
	for _, c := range slices.Concat(acquireCases, renewCases, releaseCases, retryCases, invalidCases, names) {
		if c.needs != 0 {
			continue
		}
		var r *transcript
		suite := Suite{
			Open: func(t testing.TB) lease.Store {
				r = &transcript{Store: inMemory(t)}
				return r
			},
			MinTTL: 3 * time.Second, // a real cluster has a change of leader meanwhile
		}
		if j := judge(t, suite, c); j.failed {
			t.Errorf("%s: %s", c.name, j.said())
		}
		for i, s := range r.steps {
			r.steps[i].Name = ownPart.ReplaceAllString(s.Name, fmt.Sprintf("########/%02d/", len(all)))
		}
		if len(r.steps) > 0 {
			all = append(all, vector{c.name, r.steps})
		}
	}
	var text bytes.Buffer
	text.WriteString("[\n")
	for i, v := range all {
		name, _ := json.Marshal(v.Case)
		text.WriteString(`{"case": ` + string(name) + `, "steps": [` + "\n")
		for j, s := range v.Steps {
			line, err := json.Marshal(s)
			if err != nil {
				t.Fatal(err)
			}
			text.WriteString("  " + string(line) + map[bool]string{true: ",\n", false: "\n"}[j < len(v.Steps)-1])
		}
		text.WriteString("]}" + map[bool]string{true: ",\n", false: "\n"}[i < len(all)-1])
	}
	text.WriteString("]\n")
	if *update {
		if err := os.WriteFile(vectorsFile, text.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if old, err := os.ReadFile(vectorsFile); err != nil || !bytes.Equal(old, text.Bytes()) {
		t.Errorf("%s is not that of the cases (%v): run go test ./lease/leasetest -run TestVectors -vectors.update", vectorsFile, err)
	}
}
